/**
 * Parses the text of one limits file. Returns its problems, and its configuration if it is valid. Does no I/O and never
 * throws.
 *
 * The stages are YAML syntax, keys, value types and rules. A syntax error ends parsing, because later problems would be
 * spurious. Other errors do not.
 */
import { isMap, type Node } from 'yaml';
import type { Unit } from '../core/rules/unit.ts';
import { DescriptorReader } from './descriptors/descriptor-reader.ts';
import { parseInChunks } from './parse-in-chunks.ts';
import { type ParsedLimits, toParsedLimits } from './parsed-limits.ts';
import { ProblemList } from './problem-list.ts';
import { ShapeCheck } from './schema/shape-check.ts';
import { UNCHUNKED_LENGTH_MAX } from './size-limits.ts';
import { TreeLocator } from './yaml/locator.ts';
import { type AliasTargets, NodeWalk, resolveAliases } from './yaml/node-walk.ts';
import { reportSyntaxErrors } from './yaml/syntax-errors.ts';
import { getDomain } from './yaml/tree.ts';
import { TreeReader } from './yaml/tree-reader.ts';
import {
  EXTRA_DOCUMENT_WARNING,
  indexLines,
  normalizeLineBreaks,
  readYaml,
} from './yaml/yaml-text.ts';

/** Shorter files are not chunked. Their YAML nodes take at most about 5 MB. */
const CHUNKED_LENGTH_MIN = 64 * 1024;

/** `file` is used only in messages. `calendarUnits` are the units that settings align to the calendar. */
export function parseLimits(
  file: string,
  text: string,
  calendarUnits: readonly Unit[] = [],
): ParsedLimits {
  const yaml = normalizeLineBreaks(text.startsWith('\ufeff') ? text.slice(1) : text);
  const chunked =
    yaml.length < CHUNKED_LENGTH_MIN ? null : parseInChunks(file, yaml, calendarUnits);
  if (chunked !== null) return chunked;
  if (yaml.length > UNCHUNKED_LENGTH_MAX) return rejectOversizedFile(file, yaml);
  return parseUnchunked(file, yaml, calendarUnits);
}

function rejectOversizedFile(file: string, text: string): ParsedLimits {
  const problems = new ProblemList(file, indexLines(''));
  const message =
    `the file is too large to parse: above ${UNCHUNKED_LENGTH_MAX} characters, it must have one block-style 'descriptors' list and no ` +
    'anchors (&name) or merge keys (<<). Alternatively, split it and set MERGE_DOMAIN_CONFIG=true';
  problems.error({ offset: 0, path: [], message });
  return { file, ...reportSyntaxErrors(text, [], { problems, domain: null }) };
}

/** Like {@link parseLimits}, but holds all YAML nodes in memory together. */
export function parseUnchunked(
  file: string,
  text: string,
  calendarUnits: readonly Unit[] = [],
): ParsedLimits {
  const { root, lines, syntaxErrors, extraDocumentOffset } = readYaml(text);
  const problems = new ProblemList(file, lines);
  const aliases = root === null ? new Map() : resolveAliases(root, text);
  if (syntaxErrors.length > 0) {
    const domain = readDomain(root, aliases);
    return { file, ...reportSyntaxErrors(text, syntaxErrors, { problems, domain }) };
  }
  if (extraDocumentOffset !== null)
    problems.warn({ offset: extraDocumentOffset, path: [], message: EXTRA_DOCUMENT_WARNING });
  return readTree(file, { root, aliases, problems, calendarUnits });
}

interface TreeInput {
  readonly root: Node | null;
  readonly aliases: AliasTargets;
  readonly problems: ProblemList;
  readonly calendarUnits: readonly Unit[];
}

function readTree(
  file: string,
  { root, aliases, problems, calendarUnits }: TreeInput,
): ParsedLimits {
  const locator = new TreeLocator(root, aliases);
  const treeReader = new TreeReader(new NodeWalk(problems, aliases));
  const tree = treeReader.readRoot(root);
  const descriptorReader = new DescriptorReader(locator, problems, calendarUnits);
  if (tree !== null) {
    const domain = getDomain(tree);
    new ShapeCheck(locator, problems).check(tree);
    if (domain === null && !problems.hasErrorAt(['domain'])) {
      const message = 'config file cannot have empty domain';
      problems.error(
        { offset: locator.findOffset(['domain']), path: ['domain'], message },
        'rules',
      );
    }
    descriptorReader.readList(tree['descriptors'], `${domain ?? ''}.`);
    descriptorReader.applyDefaults(tree);
  }
  return toParsedLimits(file, {
    tree: tree ?? {},
    treeReader,
    descriptorReader,
    locator,
    problems,
  });
}

/** Extracts the domain from text that has a syntax error, and discards any other problems. */
function readDomain(root: Node | null, aliases: AliasTargets): string | null {
  if (!isMap(root)) return null;
  const discarded = new ProblemList('', readYaml('').lines);
  const tree = new TreeReader(new NodeWalk(discarded, aliases)).readRoot(root);
  return tree === null ? null : getDomain(tree);
}
