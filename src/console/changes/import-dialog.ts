/** The dialog for `weir customer import`. It uploads the file, shows the changes, and commits them on confirmation. */

import { h, type JSX } from 'preact';
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { formatCount } from '../../core/format-count.ts';
import type { Upload } from '../../customers/csv/upload-table.ts';
import {
  describeAccessChanges,
  describeKeptValues,
  describeRemovals,
  needsConfirmation,
} from '../../customers/records/removals.ts';
import type { CommitImportResponse } from '../../gen/weir/admin/v1/customer_pb.ts';
import { customerApi, describeChangeError, describeError } from '../api.ts';
import { renderNote } from '../components/layout.ts';
import { renderTable } from '../components/table.ts';
import { type Content, el } from '../element.ts';
import { capitalize, formatImportCounts, formatNumber } from '../format.ts';
import { useSession } from '../session.ts';
import { formatCommand, listWarnings } from './change.ts';
import { COMMIT_TIMEOUT_MS, describeBillingDays, describeRecord } from './customer-changes.ts';
import { uploadFile } from './customer-file.ts';
import {
  EMPTY_FORM,
  type ImportForm,
  renderImportForm,
  toBeginOptions,
  toFlags,
  toUploadOptions,
} from './import-form.ts';
import { Modal, renderField, useAuthorship } from './modal.ts';

/** Removals are shown beyond this number, because the operator cannot see them in the file. */
const SAMPLE_ROWS_MAX = 8;

interface Draft {
  readonly domain: string;
  readonly file: File | undefined;
  readonly form: ImportForm;
  readonly by: string;
  readonly reason: string;
}

type Stage =
  | {
      readonly kind: 'editing';
      readonly errors: readonly string[];
      readonly notices?: readonly string[];
    }
  | { readonly kind: 'uploading'; readonly rows: number }
  | {
      readonly kind: 'previewed' | 'committing';
      readonly importId: string;
      readonly upload: Upload;
      readonly preview: CommitImportResponse;
    };

export function ImportDialog({ domain }: { domain: string }): JSX.Element {
  const [file, setFile] = useState<File | undefined>(undefined);
  const [form, setForm] = useState<ImportForm>(EMPTY_FORM);
  const { stage, preview, commit, goBack } = useImport();
  const isLocked = stage.kind !== 'editing';
  const { by, reason, fields } = useAuthorship(isLocked);
  const [formElement, output] = [useRef<HTMLDivElement>(null), useRef<HTMLDivElement>(null)];
  // The form is longer than a laptop's screen, and the step's result comes after it.
  useLayoutEffect(() => {
    // An upload disables the fields, of which one may have the focus.
    if (stage.kind === 'committing' || (stage.kind === 'uploading' && stage.rows > 0)) return;
    if (stage.kind !== 'editing' || stage.errors.length > 0) output.current?.focus();
    else formElement.current?.querySelector('input')?.focus();
  }, [stage]);
  return h(Modal, {
    title: 'Import customers',
    subject: domain,
    content: [
      // The form is hidden instead of removed, because a script cannot put the file back into a new field.
      el(
        'div.stack',
        { ref: formElement, hidden: 'preview' in stage },
        renderFileField(isLocked, setFile),
        renderImportForm(form, isLocked, setForm),
        fields,
      ),
      el(
        'div.field',
        { ref: output, tabIndex: -1, 'aria-live': 'polite' },
        el('h3', 'Preview'),
        renderStage(stage, form.replace),
      ),
    ],
    command: formatCommand(
      ['customer', 'import', domain, file?.name ?? 'FILE', ...toFlags(form)],
      reason,
    ),
    submitLabel:
      'upload' in stage ? `Import ${formatCount(stage.upload.rows, 'row')}` : 'Preview import',
    isDangerous: form.replace,
    canSubmit: stage.kind !== 'uploading',
    isApplying: stage.kind === 'committing',
    goBack: 'preview' in stage ? goBack : null,
    submit: () =>
      void (stage.kind === 'editing' ? preview({ domain, file, form, by, reason }) : commit()),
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
  goBack: () => void;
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
  const edit = async (
    errors: readonly string[],
    notices: readonly string[] = [],
  ): Promise<void> => {
    await discard();
    setStage({ kind: 'editing', errors, notices });
  };
  const preview = async ({ file, form, ...request }: Draft): Promise<void> => {
    if (file === undefined) return;
    const { signal } = closeController;
    report(0);
    try {
      const options = toUploadOptions(form);
      const begun = await customerApi.beginImport({ ...request, ...toBeginOptions(form) });
      const { importId } = begun;
      openImportId.current = importId;
      const upload = await uploadFile(file, begun, options, { signal, report });
      const errors = upload.errors.map(
        ({ row, text }) => `${row === null ? file.name : `Row ${row}`}: ${text}`,
      );
      if (errors.length > 0) return await edit([...errors, 'Nothing was changed.'], upload.notices);
      const dryRun = { importId, ...upload.commitFields, validateOnly: true };
      const response = await customerApi.commitImport(dryRun, {
        signal,
        timeoutMs: COMMIT_TIMEOUT_MS,
      });
      setStage({ kind: 'previewed', importId, upload, preview: response });
    } catch (error) {
      await edit([describeError(error), 'Nothing was changed.']);
    }
  };
  const commit = async (): Promise<void> => {
    if (stage.kind !== 'previewed') return;
    setStage({ ...stage, kind: 'committing' });
    try {
      const request = { importId: stage.importId, ...stage.upload.commitFields };
      const { counts, accessChanges, warnings } = await customerApi.commitImport(request, {
        timeoutMs: COMMIT_TIMEOUT_MS,
      });
      openImportId.current = null;
      showDialog(null);
      showChangeResult({
        title: 'Customers imported',
        lines: [formatImportCounts(counts), ...describeAccessChanges(accessChanges), ...warnings],
        isWarning: warnings.length > 0,
      });
    } catch (error) {
      await edit([describeChangeError(error)]);
    }
  };
  return { stage, preview, commit, goBack: () => void edit([]) };
}

function renderStage(stage: Stage, isReplace: boolean): Content {
  if (stage.kind === 'uploading')
    return renderNote('neutral', `Checked ${formatCount(stage.rows, 'row')}…`);
  if (stage.kind === 'editing')
    return stage.errors.length > 0
      ? [
          renderNote('bad', renderLines(stage.errors)),
          stage.notices?.map((notice) => renderNote('neutral', notice)),
        ]
      : renderNote('neutral', 'Nothing changes until you confirm the preview.');
  const { counts, sample, kept, keptBlocked } = stage.preview;
  const removed = counts?.removed ?? 0;
  const warnings = [
    ...describeAccessChanges(stage.preview.accessChanges).map((text) => `The import ${text}.`),
    ...stage.upload.notices,
    ...listWarnings({ effects: [], warnings: stage.preview.warnings }),
    ...describeBillingDays(stage.preview.newCounters),
  ];
  return [
    renderNote(
      'accent',
      el('p', el('strong', formatImportCounts(counts))),
      renderLines(describeKeptValues(stage.preview).map(capitalize)),
      kept > 0 &&
        el(
          'p',
          `Existing customers that are not in the file and will be kept: ${formatNumber(kept)}`,
        ),
      keptBlocked > 0 &&
        el(
          'p',
          `Kept because the file has no blocked column: ${formatCount(keptBlocked, 'blocked customer')}`,
        ),
    ),
    // As in the CLI, a row that empties a record needs no confirmation, because the operator can see it in the file.
    isReplace && needsConfirmation(stage.preview) && renderConfirmation(stage.preview),
    warnings.length > 0 && renderNote('warning', renderLines(warnings)),
    renderTable({
      rows: sample.slice(0, Math.max(removed, SAMPLE_ROWS_MAX)),
      empty: null,
      columns: [
        {
          title: 'Examples',
          // One column leaves the whole width to the ID, so that it stays on one line.
          render: ({ before, after }) => [
            el(
              'span.name',
              (after ?? before)?.descriptor
                .split(/(?<=[=,])/)
                .map((part) => el('span.whole', part)),
            ),
            el('small', `${describeRecord(before)} → ${describeRecord(after)}`),
          ],
        },
      ],
    }),
    stage.kind === 'committing' && renderNote('neutral', 'Importing…'),
  ];
}

/** The browser does not submit the form until a required checkbox is checked. */
function renderConfirmation(preview: CommitImportResponse): Content {
  return renderNote(
    'bad',
    el('p', 'The file omits or empties many records. Check that it is complete, and confirm:'),
    el(
      'label.checkbox',
      el('input', { type: 'checkbox', required: true }),
      `Remove ${describeRemovals(preview)}`,
    ),
  );
}

function renderLines(lines: readonly string[]): Content {
  return lines.map((line) => el('p', line));
}
