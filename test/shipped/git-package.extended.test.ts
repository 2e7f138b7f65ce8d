/**
 * Installs and runs the package from a Git URL, for which npm also installs the development packages and builds Weir.
 * A cheaper test is test/shipped/package.test.ts.
 */
import { join } from 'node:path';
import { definePackageTests } from './installed-package.ts';
import { copyAsRepository } from './user-project.ts';

definePackageTests(async (source) => {
  const repository = join(source.folder, 'weir');
  await copyAsRepository(repository);
  return `git+file://${repository}`;
});
