/** The pages that appear instead of the console: the sign-in form, and a failure to connect. */
import type { JSX } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { renderBrand } from '../components/icons.ts';
import { renderNote } from '../components/layout.ts';
import { el } from '../element.ts';

export function SignIn({
  problem,
  signIn,
}: {
  problem: string | null;
  signIn: (token: string) => void;
}): JSX.Element {
  const input = useRef<HTMLInputElement>(null);
  const [attempts, setAttempts] = useState(0);
  // An ordinary effect runs later, and could select what the operator has typed since the message appeared.
  useLayoutEffect(() => {
    document.title = 'Sign in · Weir';
    input.current?.select();
  }, [problem]);
  const onSubmit = (event: Event): void => {
    event.preventDefault();
    setAttempts(attempts + 1);
    signIn(input.current?.value.trim() ?? '');
  };
  return el(
    'main.entrance',
    el(
      'form.card',
      { onSubmit },
      renderBrand(location.host),
      el('h1', 'Sign in'),
      el(
        'div.field',
        el('label', { for: 'token' }, 'Admin token'),
        // The pattern allows only what an HTTP header can carry.
        el('input', {
          ref: input,
          id: 'token',
          type: 'password',
          autocomplete: 'current-password',
          required: true,
          pattern: '[ -~]+',
        }),
        el(
          'small',
          'Your administrator issues tokens. You stay signed in until you close this tab.',
        ),
      ),
      problem !== null &&
        el(
          'div',
          { role: 'alert' },
          renderNote('bad', problem, attempts > 1 && ` This was attempt ${attempts}.`),
        ),
      el('button.primary', { type: 'submit' }, 'Sign in'),
    ),
  );
}

export function ConnectionFailure({
  problem,
  retry,
}: {
  problem: string;
  retry: () => void;
}): JSX.Element {
  return el(
    'main.entrance',
    el(
      'div.card',
      renderBrand(location.host),
      el('h1', 'Cannot open the console'),
      renderNote('bad', problem),
      el('button.primary', { type: 'button', onClick: retry }, 'Retry'),
    ),
  );
}
