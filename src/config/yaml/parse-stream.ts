/** Parses manifests and Envoy files, which have any number of YAML documents and may hold secrets. */
import { type Document, parseAllDocuments } from 'yaml';
import { diagnoseLine } from './yaml-advice.ts';

/** A Markdown fence or a Unicode space, for which the parser reports something else, often on a later line. */
const PASTED_LINE = /^(?:```|~~~|(?: *|[^#"'\n]*[:-])[\u00a0\u2000-\u200b\u3000])/m;

/** Returns the documents, or the first error. Unlike the parser's own message, `cause` never quotes the text. */
export function parseYamlStream(
  text: string,
  options: Parameters<typeof parseAllDocuments>[1],
): Document.Parsed[] | { cause: string; offset: number } {
  try {
    const documents: Document.Parsed[] = parseAllDocuments(text, options);
    const [error] = documents.flatMap(({ errors }) => errors);
    if (error === undefined) return documents;
    const pasted = PASTED_LINE.exec(text)?.index ?? text.length;
    const advice = pasted <= error.pos[1] ? diagnoseLine(text, pasted) : null;
    if (advice !== null) return { cause: advice.text, offset: pasted };
    return { cause: error.code.toLowerCase().replaceAll('_', ' '), offset: error.pos[0] };
  } catch (error) {
    // The parser is recursive, so it can overflow the stack.
    if (error instanceof RangeError) return { cause: 'nested too deeply', offset: 0 };
    throw error;
  }
}
