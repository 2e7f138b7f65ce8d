/** A temporary root directory with cgroup files. Creating a real cgroup needs root, so only the benchmark does that. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';

export class CgroupFiles {
  readonly root = mkdtempSync(join(tmpdir(), 'weir-cgroup-'));

  /** `memberships` is the text of /proc/self/cgroup, and `files` are relative to /sys/fs/cgroup. */
  constructor(memberships: string, files: Readonly<Record<string, string>>) {
    this.#write('proc/self/cgroup', memberships);
    for (const [name, text] of Object.entries(files)) this.#write(`sys/fs/cgroup/${name}`, text);
  }

  setThrottledPeriods(count: number): void {
    this.#write(
      'sys/fs/cgroup/cpu.stat',
      `nr_periods ${count + 7}\nnr_throttled ${count}\nthrottled_usec 9`,
    );
  }

  /** Returns the environment in which a Node.js process reads these files instead of the kernel's. */
  buildEnv(): Record<string, string> {
    this.#write(
      'redirect.cjs',
      `const fs = require('node:fs');
const read = fs.readFileSync;
const isCgroup = (path) => path === '/proc/self/cgroup' || String(path).startsWith('/sys/fs/cgroup');
fs.readFileSync = (path, options) => read(isCgroup(path) ? __dirname + path : path, options);`,
    );
    return { NODE_OPTIONS: `--require=${join(this.root, 'redirect.cjs')}` };
  }

  [Symbol.dispose](): void {
    rmSync(this.root, { recursive: true });
  }

  #write(name: string, text: string): void {
    const path = join(this.root, name);
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, `${text}\n`);
  }
}
