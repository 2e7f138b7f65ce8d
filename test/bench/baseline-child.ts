/** Repeatedly compiles and runs new code, as a starting process does, and reports its progress to the parent. */
import { Script } from 'node:vm';

const CLASSES = Array.from(
  { length: 400 },
  (_, index) => `class C${index} {
    constructor(a) { this.a = a; this.list = [a, ${index}]; }
    sum(b) { let s = this.a; for (const x of this.list) s += x * b; return { s, text: 'n' + s }; }
  }
  out.push(new C${index}(${index}).sum(2).text.length);`,
).join('\n');

let turns = 0;
function turn(): void {
  turns += 1;
  // The counter defeats V8's compilation cache.
  new Script(`(() => { const out = []; ${CLASSES} })(); // ${turns}`).runInThisContext();
  const { user, system } = process.cpuUsage();
  process.send?.({ turns, cpuMs: (user + system) / 1000 });
  setImmediate(turn);
}
process.once('disconnect', () => process.exit());
turn();
