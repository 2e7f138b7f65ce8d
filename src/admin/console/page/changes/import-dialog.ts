/** The dialog for `weir customer import`. It uploads the file, shows the changes, and commits them on confirmation. */

import { h, type JSX } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { formatCount } from '../../../../core/format-count.ts';
import { createInvalidError } from '../../../../core/operation-error.ts';
import { parseRename } from '../../../../customers/csv/column-rename.ts';
import type { CommitImportResponse } from '../../../../gen/weir/admin/v1/customer_pb.ts';
import { customerApi, describeChangeError, describeError } from '../api.ts';
import { renderNote } from '../components/layout.ts';
import { renderTable } from '../components/table.ts';
import { type Content, el } from '../element.ts';
import { formatImportCounts, formatNumber } from '../format.ts';
import { useSession } from '../session.ts';
import { formatCommand } from './change.ts';
import { describeRecord } from './customer-changes.ts';
import { type Upload, uploadTable } from './customer-file.ts';
import { Modal, renderField, useAuthorship } from './modal.ts';

/** Long, because the replica compares up to a million rows with the active records. */
const COMMIT_TIMEOUT_MS = 600_000;
const SAMPLE_ROWS_MAX = 8;

interface Draft {
  readonly domain: string;
  readonly file: File | undefined;
  readonly replace: boolean;
  /** One entry for each renamed column, such as `Tier=plan`. */
  readonly columns: readonly string[];
  readonly by: string;
  readonly reason: string;
}

type Stage =
  | { readonly kind: 'editing'; readonly errors: readonly string[] }
  | { readonly kind: 'uploading'; readonly rows: number }
  | {
      readonly kind: 'previewed' | 'committing';
      readonly importId: string;
      readonly upload: Upload;
      readonly preview: CommitImportResponse;
    };

export function ImportDialog({ domain }: { domain: string }): JSX.Element {
  const [file, setFile] = useState<File | undefined>(undefined);
  const [replace, setReplace] = useState(false);
  const [columnText, setColumnText] = useState('');
  const { stage, preview, commit } = useImport();
  const isLocked = stage.kind !== 'editing';
  const { by, reason, fields } = useAuthorship(isLocked);
  const columns = columnText
    .split(',')
    .map((text) => text.trim())
    .filter(Boolean);
  const options = [
    ...(replace ? ['--replace'] : []),
    ...columns.flatMap((column) => ['--column', column]),
  ];
  const form = [
    renderFileField(isLocked, setFile),
    renderField(
      'columns',
      'Rename columns',
      el('input', {
        id: 'columns',
        type: 'text',
        disabled: isLocked,
        placeholder: 'Optional, such as Tier=plan, Account=customer',
        value: columnText,
        onInput: (event) => setColumnText(event.currentTarget.value),
      }),
    ),
    el(
      'label.checkbox',
      el('input', {
        type: 'checkbox',
        disabled: isLocked,
        checked: replace,
        onChange: (event) => setReplace(event.currentTarget.checked),
      }),
      'Remove the customers that are not in the file',
    ),
    fields,
  ];
  return h(Modal, {
    title: 'Import customers',
    subject: domain,
    content: [
      !('preview' in stage) && form,
      el('div.field', { 'aria-live': 'polite' }, el('h3', 'Preview'), renderStage(stage)),
    ],
    command: formatCommand(
      ['customer', 'import', domain, file?.name ?? 'FILE', ...options],
      reason,
    ),
    submitLabel:
      'upload' in stage ? `Import ${formatCount(stage.upload.rows, 'row')}` : 'Preview import',
    isDangerous: replace,
    canSubmit: stage.kind !== 'uploading',
    isApplying: stage.kind === 'committing',
    submit: () =>
      void (stage.kind === 'editing'
        ? preview({ domain, file, replace, columns, by, reason })
        : commit()),
  });
}

function renderFileField(isLocked: boolean, setFile: (file: File | undefined) => void): Content {
  return renderField(
    'file',
    'CSV file',
    el('input', {
      id: 'file',
      type: 'file',
      required: true,
      disabled: isLocked,
      accept: '.csv,.tsv,.txt',
      // Without this reset, choosing the same file again after correcting it would fire no change event.
      onClick: (event) => {
        event.currentTarget.value = '';
      },
      onChange: (event) => setFile(event.currentTarget.files?.[0]),
    }),
    el(
      'small',
      'Columns are read by title: a descriptor key, plan, the name of a limit, billing_day and blocked.',
    ),
  );
}

function useImport(): {
  stage: Stage;
  preview: (draft: Draft) => Promise<void>;
  commit: () => Promise<void>;
} {
  const { showDialog, showChangeResult } = useSession();
  const [stage, setStage] = useState<Stage>({ kind: 'editing', errors: [] });
  const [closeController] = useState(() => new AbortController());
  const openImportId = useRef<string | null>(null);
  // A failure to abort is harmless, because an abandoned import expires.
  const discard = async (): Promise<void> => {
    const importId = openImportId.current;
    openImportId.current = null;
    if (importId !== null) await customerApi.abortImport({ importId }).catch(() => {});
  };
  useEffect(
    () => () => {
      closeController.abort();
      void discard();
    },
    [],
  );
  const report = (rows: number): void => setStage({ kind: 'uploading', rows });
  const fail = async (errors: readonly string[]): Promise<void> => {
    await discard();
    setStage({ kind: 'editing', errors });
  };
  const preview = async ({ file, columns, ...request }: Draft): Promise<void> => {
    if (file === undefined) return;
    const { signal } = closeController;
    report(0);
    try {
      const renames = columns.map((text) => parseRename(text, createColumnError));
      const begun = await customerApi.beginImport(request);
      const { importId } = begun;
      openImportId.current = importId;
      const upload = await uploadTable(file, begun, renames, { signal, report });
      if (upload.errors.length > 0)
        return await fail([...upload.errors, ...upload.notices, 'Nothing was changed.']);
      const dryRun = { importId, rowCount: upload.rows, validateOnly: true };
      const response = await customerApi.commitImport(dryRun, {
        signal,
        timeoutMs: COMMIT_TIMEOUT_MS,
      });
      setStage({ kind: 'previewed', importId, upload, preview: response });
    } catch (error) {
      await fail([describeError(error), 'Nothing was changed.']);
    }
  };
  const commit = async (): Promise<void> => {
    if (stage.kind !== 'previewed') return;
    setStage({ ...stage, kind: 'committing' });
    try {
      const request = { importId: stage.importId, rowCount: stage.upload.rows };
      const { counts } = await customerApi.commitImport(request, { timeoutMs: COMMIT_TIMEOUT_MS });
      openImportId.current = null;
      showDialog(null);
      showChangeResult('Customers imported', [formatImportCounts(counts)]);
    } catch (error) {
      await fail([describeChangeError(error)]);
    }
  };
  return { stage, preview, commit };
}

function createColumnError(text: string): Error {
  return createInvalidError(
    `Invalid column '${text}': expected TITLE=NEW_TITLE, such as Tier=plan.`,
  );
}

function renderStage(stage: Stage): Content {
  if (stage.kind === 'uploading')
    return renderNote('neutral', `Checked ${formatCount(stage.rows, 'row')}…`);
  if (stage.kind === 'editing')
    return stage.errors.length > 0
      ? renderNote('bad', renderLines(stage.errors))
      : renderNote('neutral', 'Nothing changes until you confirm the preview.');
  const { counts, sample, newCounters, kept } = stage.preview;
  const warnings = [...stage.upload.notices];
  if (newCounters > 0)
    warnings.push(
      `The import changes the billing day of ${formatCount(newCounters, 'customer')}. Each change starts a new counter.`,
    );
  return [
    renderNote(
      'accent',
      el('p', el('strong', formatImportCounts(counts))),
      kept > 0 &&
        el(
          'p',
          `Existing customers that are not in the file and will be kept: ${formatNumber(kept)}`,
        ),
    ),
    warnings.length > 0 && renderNote('warning', renderLines(warnings)),
    renderTable({
      rows: sample.slice(0, SAMPLE_ROWS_MAX),
      empty: null,
      columns: [
        {
          title: 'Examples',
          render: ({ before, after }) => el('span.name', (after ?? before)?.descriptor),
        },
        { title: 'Before', render: ({ before }) => describeRecord(before) },
        { title: 'After', render: ({ after }) => describeRecord(after) },
      ],
    }),
    stage.kind === 'committing' && renderNote('neutral', 'Importing…'),
  ];
}

function renderLines(lines: readonly string[]): Content {
  return lines.map((line) => el('p', line));
}
