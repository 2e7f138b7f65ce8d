/**
 * Parses a large limits file a few hundred descriptors at a time. For 100,000 rules, all YAML nodes would take 0.8 GB,
 * while the resulting descriptors take 40 MB.
 *
 * While the YAML parser builds the top-level `descriptors` list, this module removes each chunk of finished items and
 * validates it. Anchors, a top-level `<<` or a second `descriptors` key could make chunks depend on each other. The
 * caller must then parse the file in one pass.
 */
import {
  Composer,
  type CST,
  type Document,
  isMap,
  isSeq,
  Lexer,
  LineCounter,
  Pair,
  Parser,
  Scalar,
  YAMLMap,
} from 'yaml';
import type { Unit } from '../core/rules/unit.ts';
import { DescriptorReader } from './descriptors/descriptor-reader.ts';
import { type ParsedLimits, toParsedLimits } from './parsed-limits.ts';
import { ProblemList } from './problem-list.ts';
import { ShapeCheck } from './schema/shape-check.ts';
import { ChunkLocator } from './yaml/locator.ts';
import { isMergeKey, NodeWalk } from './yaml/node-walk.ts';
import { reportSyntaxErrors } from './yaml/syntax-errors.ts';
import { getDomain, type TreeMap } from './yaml/tree.ts';
import { TreeReader } from './yaml/tree-reader.ts';
import {
  EXTRA_DOCUMENT_WARNING,
  findContent,
  hasForbiddenCharacters,
  indexLines,
  toSyntaxErrors,
  YAML_OPTIONS,
} from './yaml/yaml-text.ts';

const CHUNK_ITEMS = 256;
/** The YAML parser may still modify the last items of the list, so this many stay in it. */
const RETAINED_ITEMS = 2;

/** Matches a possible anchor: `&` where a node can start. */
const ANCHOR = /(?:^|[\s[\]{},:"'])&/;

/** Returns null if the file cannot be parsed in chunks. Tests pass a small `chunkItems`. */
export function parseInChunks(
  file: string,
  text: string,
  calendarUnits: readonly Unit[] = [],
  chunkItems = CHUNK_ITEMS,
): ParsedLimits | null {
  if (ANCHOR.test(text) || hasForbiddenCharacters(text)) return null;
  try {
    return new ChunkParser(file, text, calendarUnits, chunkItems).parse();
  } catch {
    // The caller then parses the file in one pass, which reports the YAML library's exception.
    return null;
  }
}

class ChunkParser {
  readonly #file: string;
  readonly #text: string;
  readonly #chunkItems: number;
  readonly #lines = new LineCounter();
  readonly #problems: ProblemList;
  readonly #locator = new ChunkLocator();
  readonly #treeReader: TreeReader;
  readonly #shape: ShapeCheck;
  readonly #descriptorReader: DescriptorReader;
  /** The file's domain if the `domain` key precedes `descriptors`, and otherwise null. */
  #precedingDomain: string | null = null;

  constructor(file: string, text: string, calendarUnits: readonly Unit[], chunkItems: number) {
    this.#file = file;
    this.#text = text;
    this.#chunkItems = chunkItems;
    this.#problems = new ProblemList(file, this.#lines);
    this.#treeReader = new TreeReader(new NodeWalk(this.#problems, new Map()));
    this.#shape = new ShapeCheck(this.#locator, this.#problems);
    this.#descriptorReader = new DescriptorReader(this.#locator, this.#problems, calendarUnits);
  }

  parse(): ParsedLimits | null {
    const document = this.#readStream();
    if (document === null) return null;
    if (document.errors.length > 0) return this.#toSyntaxFailure(document);
    const root = document.contents;
    if (!isMap(root) || !isChunkableRoot(root)) return null;
    const list = root.get('descriptors', true);
    this.#locator.enter(root, isSeq(list) ? list : null);
    this.#treeReader.firstIndex = this.#locator.firstIndex;
    const tree = this.#treeReader.readRoot(root);
    if (tree === null) return null;
    const domain = getDomain(tree);
    // Errors quote the domain. If it was unknown when earlier chunks were read, their errors are wrong, so use one
    // pass.
    if (domain === null || (this.#problems.hasErrors && domain !== this.#precedingDomain))
      return null;
    this.#validate(tree, domain);
    this.#descriptorReader.applyDefaults(tree);
    return toParsedLimits(this.#file, {
      tree,
      treeReader: this.#treeReader,
      descriptorReader: this.#descriptorReader,
      locator: this.#locator,
      problems: this.#problems,
    });
  }

  /**
   * Parses the text and validates each full chunk. Returns the rest of the first YAML document, or the first chunk with
   * syntax errors. Returns null if chunking is impossible.
   */
  #readStream(): Document | null {
    const parser = new Parser(this.#lines.addNewLine);
    const tokens: CST.Token[] = [];
    this.#lines.addNewLine(0);
    for (const lexeme of new Lexer().lex(this.#text)) {
      for (const token of parser.next(lexeme)) {
        tokens.push(token);
        if (token.type === 'document') {
          this.#warnAboutExtraDocument(parser.offset);
          return compose(tokens);
        }
      }
      const list = parser.stack[2];
      if (list?.type !== 'block-seq' || list.items.length <= this.#chunkItems + RETAINED_ITEMS)
        continue;
      const root = parser.stack[1];
      if (root?.type !== 'block-map' || getCurrentKey(root) !== 'descriptors') return null;
      if (this.#locator.firstIndex === 0) this.#precedingDomain = findPrecedingDomain(root);
      const chunk = this.#readChunk(list, list.items.splice(0, this.#chunkItems));
      if (chunk === null || chunk.errors.length > 0) return chunk;
    }
    return compose([...tokens, ...parser.end()]);
  }

  #readChunk(list: CST.BlockSequence, items: CST.BlockSequence['items']): Document | null {
    const offset = items[0]?.start[0]?.offset ?? list.offset;
    const value: CST.BlockSequence = { ...list, offset, items };
    const document = compose([{ type: 'document', offset, start: [], value }]);
    if (document.errors.length > 0) return document;
    const nodes = document.contents;
    if (!isSeq(nodes)) return null;
    const root = new YAMLMap();
    root.items.push(new Pair(new Scalar('descriptors'), nodes));
    this.#locator.enter(root, nodes);
    this.#treeReader.firstIndex = this.#locator.firstIndex;
    const descriptors = this.#treeReader.readDescriptors(nodes);
    this.#validate({ domain: '-', descriptors }, this.#precedingDomain ?? '');
    return document;
  }

  #validate(tree: TreeMap, domain: string): void {
    const { firstIndex } = this.#locator;
    this.#shape.check(tree, 'root', firstIndex);
    this.#descriptorReader.readList(tree['descriptors'], `${domain}.`, firstIndex);
  }

  #warnAboutExtraDocument(offset: number): void {
    const extraDocumentOffset = findContent(this.#text, offset);
    if (extraDocumentOffset === null) return;
    for (
      let newline = this.#text.indexOf('\n', offset);
      newline !== -1 && newline < extraDocumentOffset;
    ) {
      this.#lines.addNewLine(newline + 1);
      newline = this.#text.indexOf('\n', newline + 1);
    }
    this.#problems.warn({ offset: extraDocumentOffset, path: [], message: EXTRA_DOCUMENT_WARNING });
  }

  #toSyntaxFailure({ errors }: Document): ParsedLimits {
    // The lines are indexed again, because the parser may have stopped well before the error's position.
    const lines = indexLines(this.#text);
    const syntaxErrors = toSyntaxErrors(errors, this.#text, lines);
    // A new list discards the problems of earlier chunks: invalid YAML gets only syntax errors.
    const problems = new ProblemList(this.#file, lines);
    return {
      file: this.#file,
      ...reportSyntaxErrors(this.#text, syntaxErrors, { problems, domain: this.#precedingDomain }),
    };
  }
}

function compose(tokens: readonly CST.Token[]): Document {
  const [document] = new Composer(YAML_OPTIONS).compose(tokens, true);
  return document as Document;
}

/** Returns the source text of the key whose value is being parsed. */
function getCurrentKey(map: CST.BlockMap): string | null {
  const key = map.items.at(-1)?.key;
  return key?.type === 'scalar' ? key.source : null;
}

function findPrecedingDomain(map: CST.BlockMap): string | null {
  const value: CST.BlockMap = { ...map, items: map.items.slice(0, -1) };
  const { contents } = compose([{ type: 'document', offset: map.offset, start: [], value }]);
  const domain = isMap(contents) ? contents.get('domain') : null;
  return typeof domain === 'string' ? domain : null;
}

/** False if a merge key or a second `descriptors` key could change the top-level list. */
function isChunkableRoot(root: YAMLMap): boolean {
  const keys = root.items.map(({ key }) => key as Scalar | null);
  return !keys.some(isMergeKey) && keys.filter((key) => key?.value === 'descriptors').length <= 1;
}
