/** Installs and runs the tarball that `npm pack` makes. */
import { join } from 'node:path';
import { definePackageTests } from './installed-package.ts';

const ROOT = join(import.meta.dirname, '../..');

definePackageTests(async (source) => {
  const packed = await source.npm(process.execPath, 'pack', '--json', ROOT);
  return join(source.folder, JSON.parse(packed)[0].filename);
});
