/** The parts that the change dialog and the import dialog share. */
import type { JSX } from 'preact';
import { useContext, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { renderCode, renderNote } from '../components/layout.ts';
import { type Content, el } from '../element.ts';
import { RedisOutageContext } from '../fleet.ts';
import { useSession } from '../session.ts';

const AUTHOR_STORAGE_KEY = 'weir-by';

interface ModalProps {
  readonly title: string;
  readonly subject: string;
  readonly content: Content;
  readonly command: string;
  readonly submitLabel: string;
  readonly isDangerous: boolean;
  readonly canSubmit: boolean;
  /** While a change is in flight, the dialog stays open so that the operator sees the outcome. */
  readonly isApplying: boolean;
  readonly submit: () => void;
  /** Shows a button that returns to the dialog's previous step. */
  readonly goBack?: (() => void) | null;
}

export function Modal(props: ModalProps): JSX.Element {
  const { title, subject, content, command, submitLabel, isDangerous, canSubmit, isApplying } =
    props;
  const { caller, showDialog } = useSession();
  const isRedisUnavailable = useContext(RedisOutageContext);
  const dialog = useRef<HTMLDialogElement>(null);
  useLayoutEffect(() => {
    const element = dialog.current;
    element?.showModal();
    // Close on navigation, such as the Back button. Otherwise the dialog would cover an unrelated page.
    const close = (): void => element?.close();
    window.addEventListener('hashchange', close);
    return () => {
      window.removeEventListener('hashchange', close);
      // Closing returns the focus to the button that opened the dialog.
      close();
    };
  }, []);
  const onSubmit = (event: Event): void => {
    event.preventDefault();
    if (canSubmit && !isApplying) props.submit();
  };
  const onClose = ({ target }: Event): void => {
    if (!(target as Element).isConnected) return;
    if (isApplying) dialog.current?.showModal();
    else showDialog(null);
  };
  return el(
    'dialog',
    { ref: dialog, 'aria-labelledby': 'dialog-title', onClose },
    el(
      'form',
      { onSubmit },
      el(
        'div',
        el('h2', { id: 'dialog-title' }, title),
        el('p.muted', el('span.name', subject), ` on ${caller.fleet || location.host}`),
      ),
      isRedisUnavailable &&
        renderNote('bad', 'Redis is unavailable, so Weir cannot store a change now.'),
      content,
      el('div.field', el('h3', 'Equivalent command'), renderCode([command])),
      el(
        'div.actions.end',
        props.goBack &&
          el('button', { type: 'button', disabled: isApplying, onClick: props.goBack }, 'Back'),
        el(
          'button',
          { type: 'button', disabled: isApplying, onClick: () => showDialog(null) },
          'Cancel',
        ),
        el(
          `button.${isDangerous ? 'danger' : 'primary'}`,
          {
            type: 'submit',
            // Unlike `disabled`, this keeps the focus if the change is refused.
            'aria-disabled': !canSubmit || isApplying,
            onClick: ignoreRepeatedClick,
            onKeyDown: ignoreRepeatedKey,
          },
          submitLabel,
        ),
      ),
    ),
  );
}

/** One button previews an import and then commits it. A double click or a held key must not do both. */
function ignoreRepeatedClick(event: MouseEvent): void {
  if (event.detail > 1) event.preventDefault();
}

function ignoreRepeatedKey(event: KeyboardEvent): void {
  if (event.repeat && event.key === 'Enter') event.preventDefault();
}

export function renderField(id: string, label: string, ...content: Content[]): JSX.Element {
  return el('div.field', el('label', { for: id }, label), ...content);
}

/** Asks for the reason and author that the history records. With a token, the author is the token's name. */
export function useAuthorship(
  isLocked: boolean,
  initialReason = '',
): { by: string; reason: string; fields: Content } {
  const { caller } = useSession();
  const [reason, setReason] = useState(initialReason);
  const [author, setAuthor] = useState(localStorage.getItem(AUTHOR_STORAGE_KEY) ?? '');
  const changeAuthor = (name: string): void => {
    setAuthor(name);
    localStorage.setItem(AUTHOR_STORAGE_KEY, name);
  };
  const shared = { type: 'text', required: true, readOnly: isLocked } as const;
  const fields = [
    renderField(
      'reason',
      'Reason',
      el('input', {
        ...shared,
        id: 'reason',
        maxLength: 1000,
        placeholder: 'For the history, such as a ticket number',
        value: reason,
        onInput: (event) => setReason(event.currentTarget.value),
      }),
    ),
    caller.name === '' &&
      renderField(
        'author',
        'Your name',
        el('input', {
          ...shared,
          id: 'author',
          maxLength: 200,
          value: author,
          onInput: (event) => changeAuthor(event.currentTarget.value),
        }),
      ),
  ];
  return { by: caller.name || author, reason, fields };
}
