/** Parses manifests and Envoy files, which have any number of YAML documents and may hold secrets. */
import { type Document, parseAllDocuments } from 'yaml';

/** Returns the documents, or the first error. Unlike the parser's own message, `cause` never quotes the text. */
export function parseYamlStream(
  text: string,
  options: Parameters<typeof parseAllDocuments>[1],
): Document.Parsed[] | { cause: string; offset: number } {
  try {
    const documents: Document.Parsed[] = parseAllDocuments(text, options);
    const [error] = documents.flatMap(({ errors }) => errors);
    if (error === undefined) return documents;
    return { cause: error.code.toLowerCase().replaceAll('_', ' '), offset: error.pos[0] };
  } catch (error) {
    // The parser is recursive, so it can overflow the stack.
    if (error instanceof RangeError) return { cause: 'nested too deeply', offset: 0 };
    throw error;
  }
}
