/** The dialog for changes. It previews the effect with a dry run, and sends only values that it has previewed. */

import { h, type JSX } from 'preact';
import { useRef, useState } from 'preact/hooks';
import { NOTHING_CHANGED } from '../../core/dry-run.ts';
import { describeChangeError, describeError } from '../api.ts';
import { renderNote, VERBATIM_INPUT } from '../components/layout.ts';
import { type Content, el } from '../element.ts';
import { groupDigits } from '../format.ts';
import { type Polled, REFRESH_MS, useDebounced, usePoll } from '../polling.ts';
import { type ChangeResult, useSession } from '../session.ts';
import {
  type Change,
  type Field,
  formatCommand,
  leavesRejected,
  listWarnings,
  NO_CHANGE,
  type Outcome,
  type Values,
} from './change.ts';
import { buildSuggestedCredit } from './counter-changes.ts';
import { Modal, renderField, useAuthorship } from './modal.ts';

/** The API requires an author and a reason. The preview runs before they are entered, so it sends placeholders. */
const PREVIEW_METADATA = { by: '?', reason: '?', validateOnly: true };

interface Failure {
  readonly text: string;
  /** The number of failed submissions. */
  readonly count: number;
}

interface ButtonProps {
  readonly label: string;
  readonly kind?: string;
  readonly build: () => Change;
  readonly initialReason?: string;
}

export function renderChangeButton(label: string, build: () => Change, kind = ''): JSX.Element {
  return h(ChangeButton, { label, build, kind });
}

function ChangeButton({ label, kind, build, ...props }: ButtonProps): JSX.Element | null {
  const { canChange, showDialog } = useSession();
  if (!canChange) return null;
  return el(
    'button',
    {
      type: 'button',
      class: kind,
      onClick: () => {
        const change = build();
        showDialog(h(ChangeDialog, { ...props, key: change.title, change }));
      },
    },
    label,
  );
}

interface DialogProps {
  readonly change: Change;
  readonly initialReason?: string;
}

/** Opens at once with the page's data, which can be seconds old. The form starts over only if the current data differs. */
function ChangeDialog({ change, ...props }: DialogProps): JSX.Element {
  const { data: current = change } = usePoll(async () => change.reload?.(), [], null);
  return h(ChangeForm, { ...props, key: JSON.stringify(current.fields), change: current });
}

function ChangeForm({ change, initialReason }: DialogProps): JSX.Element {
  const { showDialog, showChangeResult } = useSession();
  const [values, setValues] = useState<Values>(
    Object.fromEntries(change.fields.map(({ name, initial }) => [name, initial])),
  );
  const [isApplying, setApplying] = useState(false);
  const [failure, setFailure] = useState<Failure | null>(null);
  // `isApplying` updates only at the next render, which is too late to stop a double click.
  const isSent = useRef(false);
  const shownOutcome = useRef<Outcome | undefined>(undefined);
  const { by, reason, fields: authorFields } = useAuthorship(isApplying, initialReason);
  const entered = trimTypedValues(change.fields, values);
  const isComplete = change.fields.every(
    ({ name, choices, isOptional = choices !== undefined }) => isOptional || entered[name] !== '',
  );
  const debouncedValues = useDebounced(JSON.stringify(entered));
  const hasStoppedTyping = debouncedValues === JSON.stringify(entered);
  const isReady = isComplete && hasStoppedTyping;
  // A failed change may have been applied in part, so a retry needs a new preview.
  const preview = usePoll(
    async () => {
      // While the change is in flight, a dry run could fail because the change has already been made.
      if (isSent.current) return shownOutcome.current;
      return isReady ? await change.send(entered, PREVIEW_METADATA) : undefined;
    },
    [debouncedValues, isReady, failure?.count],
    change.refreshesPreview === true ? REFRESH_MS : null,
    { ignoresPause: true },
  );
  const apply = async (): Promise<void> => {
    if (isSent.current) return;
    isSent.current = true;
    shownOutcome.current = preview.data;
    setApplying(true);
    try {
      const outcome = await change.send(entered, { by, reason, validateOnly: false });
      showDialog(null);
      showChangeResult(describeResult(change, entered, outcome));
    } catch (error) {
      isSent.current = false;
      setApplying(false);
      setFailure({ text: describeChangeError(error), count: (failure?.count ?? 0) + 1 });
    }
  };
  const renderInput = (field: Field): Content =>
    renderChangeField(field, values[field.name] ?? '', (value) =>
      setValues((current) => ({ ...current, ...field.derive?.(value), [field.name]: value })),
    );
  const { effects, warnings } = preview.data ?? NO_CHANGE;
  return h(Modal, {
    title: change.title,
    subject: change.subject,
    content: [
      change.fields.map(renderInput),
      authorFields,
      renderAlternative(change, reason),
      el(
        'div.field',
        { 'aria-live': 'polite' },
        el('h3', 'Preview'),
        renderPreview(preview, isComplete),
        renderFailure(failure, preview),
      ),
    ],
    command: (change.steps ?? [change])
      .map((step) => formatCommand(step.toCommand(entered), reason))
      .join(' &&\n'),
    submitLabel: warnings.length > 0 ? `${change.title} anyway` : change.title,
    isDangerous: change.isDangerous === true,
    canSubmit: preview.error === undefined && effects.length + warnings.length > 0,
    isApplying,
    submit: () => void apply(),
  });
}

function renderAlternative({ alternative }: Change, initialReason: string): Content {
  if (alternative === undefined) return null;
  const { text, change } = alternative;
  return renderNote(
    'neutral',
    el('p', text),
    h(ChangeButton, { label: change.title, build: () => change, kind: 'small', initialReason }),
  );
}

/** The preview runs again after a failure, and often gets the same error. */
function renderFailure(failure: Failure | null, { error }: Polled<unknown>): Content {
  if (failure === null || (error !== undefined && describeError(error) === failure.text))
    return null;
  return el('div', { key: failure.count, ref: reveal }, renderNote('bad', failure.text));
}

function reveal(element: HTMLElement | null): void {
  element?.scrollIntoView({ block: 'nearest' });
}

/** The result stays visible if the operator opens another page, so its title names what was changed. */
function describeResult(change: Change, values: Values, outcome: Outcome): ChangeResult {
  const subject = [values['domain'] ?? change.subject, values['value']].filter(Boolean).join(' ');
  const warnings = listWarnings(outcome);
  if (outcome.effects.length + warnings.length === 0)
    return {
      title: 'Nothing changed',
      lines: ['The preview was out of date. Check the history.'],
      isWarning: true,
    };
  const credit = buildSuggestedCredit(outcome);
  return {
    title: `${warnings.length > 0 ? 'Saved with a warning' : change.successTitle}: ${subject}`,
    lines: [...warnings, ...outcome.effects],
    isWarning: warnings.length > 0 || change.isBlock === true || leavesRejected(outcome),
    action: credit && renderChangeButton(credit.title, () => credit, 'small'),
  };
}

/** Drop-down values are not trimmed, because two rule names can differ only by a trailing space. */
function trimTypedValues(fields: readonly Field[], values: Values): Values {
  return Object.fromEntries(
    fields.map(({ name, choices }) => {
      const value = values[name] ?? '';
      return [name, choices === undefined ? value.trim() : value];
    }),
  );
}

function renderPreview({ data, error }: Polled<Outcome | undefined>, isComplete: boolean): Content {
  if (error !== undefined) return renderNote('bad', describeError(error));
  if (data === undefined)
    return renderNote(
      'neutral',
      isComplete ? 'Checking…' : 'Fill in the fields to see the effect.',
    );
  const effects = data.effects.filter((text) => text !== NOTHING_CHANGED);
  return [
    listWarnings(data).map((text) => renderNote('warning', text)),
    effects.length === 0
      ? renderNote('neutral', 'Nothing would change.')
      : renderNote(
          'accent',
          effects.map((text) => el('p', groupDigits(text))),
        ),
  ];
}

function renderChangeField(
  { name, label, choices, presets = [], hint, isOptional }: Field,
  value: string,
  enter: (value: string) => void,
): Content {
  const id = `field-${name}`;
  const shared = { id, value, 'aria-describedby': hint === undefined ? undefined : `${id}-hint` };
  const control =
    choices === undefined
      ? el('input', {
          ...shared,
          type: 'text',
          required: isOptional !== true,
          ...VERBATIM_INPUT,
          onInput: (event) => enter(event.currentTarget.value),
        })
      : el(
          'select',
          { ...shared, onChange: (event) => enter(event.currentTarget.value) },
          choices.map(([choice, title]) => el('option', { value: choice }, title)),
        );
  const buttons = presets.map((preset) =>
    el(
      'button.small',
      { type: 'button', 'aria-pressed': preset === value, onClick: () => enter(preset) },
      preset,
    ),
  );
  return renderField(
    id,
    label,
    el('div.control', control, buttons),
    hint !== undefined && el('small', { id: `${id}-hint` }, hint),
  );
}
