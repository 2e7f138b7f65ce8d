/** Reads imports and code from TypeScript files with rolldown's parser. */
import { posix } from 'node:path';
import { parseSync, Visitor } from 'rolldown/utils';

export interface SourceFile {
  /** Relative to the repository root, such as `src/core/time.ts`. */
  readonly path: string;
  readonly text: string;
}

export interface Import {
  /** A path relative to the repository root, or a package specifier. */
  readonly target: string;
  readonly isPackage: boolean;
  readonly isTypeOnly: boolean;
}

/** The target of an `import()` whose argument is not a string literal. */
export const COMPUTED_IMPORT = '<computed>';

/** Lists static imports, re-exports and `import()` calls. */
export function listImports({ path, text }: SourceFile): Import[] {
  const { staticImports, staticExports, dynamicImports } = parseSync(path, text).module;
  const toImport = (specifier: string, isTypeOnly: boolean): Import => {
    const isPackage = !specifier.startsWith('.');
    const target = isPackage ? specifier : posix.join(posix.dirname(path), specifier);
    return { target, isPackage, isTypeOnly };
  };
  return [
    ...staticImports.map(({ moduleRequest, entries }) =>
      toImport(moduleRequest.value, entries.length > 0 && entries.every(({ isType }) => isType)),
    ),
    ...staticExports
      .flatMap(({ entries }) => entries)
      .flatMap(({ moduleRequest, isType }) =>
        moduleRequest === null ? [] : [toImport(moduleRequest.value, isType)],
      ),
    ...dynamicImports.map(({ moduleRequest: { start, end } }) =>
      toImport(/^['"](.*)['"]$/.exec(text.slice(start, end))?.[1] ?? COMPUTED_IMPORT, false),
    ),
  ];
}

/** Returns the text with comments and literals replaced by spaces. */
export function stripCommentsAndLiterals({ path, text }: SourceFile): string {
  const { comments, program } = parseSync(path, text);
  const characters = text.split('');
  const blank = ({ start, end }: { start: number; end: number }): void => {
    characters.fill(' ', start, end);
  };
  comments.forEach(blank);
  new Visitor({ Literal: blank, TemplateElement: blank }).visit(program);
  return characters.join('');
}
