/** Parses YAML or JSON with any number of documents. Dumps can be huge, so JSON bypasses the much slower YAML parser. */
import { isAlias, isScalar, isSeq, type ParsedNode, type YAMLMap } from 'yaml';
import { ALIASED_NODES_MAX } from '../../config/size-limits.ts';
import { parseYamlStream } from '../../config/yaml/parse-stream.ts';
import { type Fields, InputError, type Locate, Message, type Value } from './message.ts';

/** Parsing YAML takes about 80× its size in memory. */
const YAML_MIB_MAX = 16;
/** Every walk over the documents is recursive. A dump nests about 30 levels deep. */
const DEPTH_MAX = 200;

export function parseDocuments(text: string, locate: Locate): Value[] {
  const documents = /^\s*[[{]/.test(text) ? parseJson(text, locate) : null;
  if (documents !== null) return documents;
  if (text.length > YAML_MIB_MAX * 2 ** 20) {
    rejectTextAboveJson(text, locate);
    const message = `the file is not valid JSON, and YAML is limited to ${YAML_MIB_MAX} MiB: pass a complete dump as JSON`;
    throw new InputError(locate(0), message);
  }
  const converter = new YamlConverter(locate);
  const options = {
    uniqueKeys: false,
    resolveKnownTags: false,
    prettyErrors: false,
    logLevel: 'silent',
  } as const;
  const stream = parseYamlStream(text, options);
  if (Array.isArray(stream)) return stream.map(({ contents }) => converter.convert(contents, 0));
  rejectTextAboveJson(text, locate);
  const message = `invalid YAML or JSON (${stream.cause}): correct the syntax, or render the file if it is a template`;
  throw new InputError(locate(stream.offset), message);
}

/** Call it only for text that cannot be parsed, because valid YAML can also end with JSON. */
function rejectTextAboveJson(text: string, locate: Locate): void {
  const start = text.search(/^(?:\[\s*)?\{\s*"/m);
  if (start <= 0 || /^\s*\{|^---|\{\{/m.test(text.slice(0, start))) return;
  if (parseJson(text.slice(start), (offset) => locate(start + offset)) === null) return;
  throw new InputError(
    locate(0),
    'invalid YAML or JSON (other text precedes the JSON, such as a message from the command that wrote it): remove that text',
  );
}

/** Returns the offset of every object, and the end of every document. */
function scanJson(text: string, locate: Locate): { objects: number[]; ends: number[] } {
  const objects: number[] = [];
  const ends: number[] = [];
  let depth = 0;
  for (let i = 0; i < text.length; i++) {
    const character = text[i];
    if (character === '"') {
      for (i++; i < text.length && text[i] !== '"'; i++) if (text[i] === '\\') i++;
    } else if (character === '{' || character === '[') {
      if (character === '{') objects.push(i);
      if (++depth > DEPTH_MAX) throw new InputError(locate(i), 'the file is nested too deeply');
    } else if ((character === '}' || character === ']') && --depth === 0) ends.push(i + 1);
  }
  return { objects, ends: [...ends.slice(0, -1), text.length] };
}

/** Returns null if the text is not JSON, or repeats a key. The YAML parser then finds the position. */
function parseJson(text: string, locate: Locate): Value[] | null {
  const { objects, ends } = scanJson(text, locate);
  let count = 0;
  const convert = (value: unknown): Value => {
    if (typeof value !== 'object' || value === null) return value as Value;
    if (Array.isArray(value)) return value.map(convert);
    const offset = objects[count++] as number;
    const fields = value as Fields;
    for (const name of Object.keys(fields)) fields[name] = convert(fields[name]);
    return new Message(fields, locate, offset);
  };
  try {
    const documents = ends.map((end, i) => convert(JSON.parse(text.slice(ends[i - 1] ?? 0, end))));
    return count === objects.length ? documents : null;
  } catch (error) {
    if (error instanceof SyntaxError) return null;
    throw error;
  }
}

class YamlConverter {
  readonly #locate: Locate;
  readonly #anchors = new Map<string, ParsedNode>();
  #aliasedNodes = 0;
  #openAliases = 0;

  constructor(locate: Locate) {
    this.#locate = locate;
  }

  /** An alias becomes a copy, because Envoy may send a list in one place and ignore it in another. */
  convert(node: ParsedNode | null, depth: number): Value {
    if (node === null) return null;
    if (depth > DEPTH_MAX) this.#fail(node, 'the file is nested too deeply');
    if (this.#openAliases > 0 && ++this.#aliasedNodes > ALIASED_NODES_MAX)
      this.#fail(node, `aliases expand to more than ${ALIASED_NODES_MAX} nodes`);
    if (isAlias(node)) {
      const target = this.#anchors.get(node.source) ?? this.#fail(node, 'the alias has no anchor');
      this.#openAliases++;
      const value = this.convert(target, depth);
      this.#openAliases--;
      return value;
    }
    if (node.anchor !== undefined && this.#openAliases === 0) this.#anchors.set(node.anchor, node);
    if (isScalar(node)) return typeof node.value === 'number' ? node.source : (node.value as Value);
    if (isSeq(node)) return node.items.map((item) => this.convert(item, depth + 1));
    return this.#convertMap(node, depth);
  }

  #convertMap(node: YAMLMap.Parsed, depth: number): Message {
    const own = new Map<string, Value>();
    for (const { key, value } of node.items) {
      if (!isScalar(key))
        this.#fail(node, 'a key is not text. If the file is a template, render it first');
      // Envoy skips such a key, which exists to define anchors.
      if (key.tag === '!ignore') {
        this.convert(value, depth + 1);
        continue;
      }
      const name = String(key.value);
      // Rendered charts often repeat a label, which is harmless.
      if (own.has(name) && !isScalar(value))
        this.#fail(key, 'this key is repeated, so one of its values would be lost: merge them');
      own.set(name, this.convert(value, depth + 1));
    }
    const bases = [own.get('<<')].flat().filter((base) => base instanceof Message);
    own.delete('<<');
    const inherited = bases.toReversed().flatMap((base) => Object.entries(base.fields));
    return new Message(Object.fromEntries([...inherited, ...own]), this.#locate, node.range[0]);
  }

  #fail(node: ParsedNode, message: string): never {
    throw new InputError(this.#locate(node.range[0]), message);
  }
}
