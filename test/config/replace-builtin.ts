import { syncBuiltinESMExports } from 'node:module';
import { onTestFinished } from 'vitest';

/** Replaces exports of a Node module until the test finishes, including the names that other modules have imported. */
export function replaceBuiltin<T extends object>(
  module: T,
  replacements: { readonly [Name in keyof T]?: unknown },
): void {
  const names = Object.keys(replacements) as (keyof T)[];
  const originals = Object.fromEntries(names.map((name) => [name, module[name]]));
  const assign = (exports: object): void => {
    Object.assign(module, exports);
    syncBuiltinESMExports();
  };
  assign(replacements);
  onTestFinished(() => assign(originals));
}
