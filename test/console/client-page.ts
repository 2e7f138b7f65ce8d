/** Shorthands for what an operator sees and does on a client's page. */
import type { Page } from 'playwright-core';
import { createActions } from '../integration/console-fixture.ts';

export interface Result {
  readonly preview: string;
  readonly toast: string;
  readonly isGreen: boolean;
}

export function createClientActions(getPage: () => Page, getServer: () => string) {
  const actions = createActions(getPage);
  const { click, dialog } = actions;
  /** Passes through another view, so that nothing on the page is older than the call. */
  const open = async (route: string): Promise<void> => {
    await getPage().goto(`http://${getServer()}/#/blank`);
    await getPage().getByRole('heading', { name: 'Not found' }).waitFor();
    await getPage().goto(`http://${getServer()}/#/${route}`);
  };
  const readVerdict = async (): Promise<string> =>
    (await getPage().locator('.verdict').innerText()).replace(/\n+/, ': ');
  /** Fills in the open dialog by label, and submits it once it has a preview. */
  const submit = async (fields: Readonly<Record<string, string>> = {}): Promise<Result> => {
    for (const [label, value] of Object.entries({ ...fields, Reason: 'ticket 1' })) {
      const field = dialog().getByLabel(label, { exact: true });
      const isSelect = (await field.evaluate((element) => element.tagName)) === 'SELECT';
      await (isSelect ? field.selectOption(value) : field.fill(value));
    }
    const button = dialog().locator('[type=submit]');
    await button.click({ trial: true });
    const preview = await dialog().locator('[aria-live]').innerText();
    await button.click();
    await dialog().waitFor({ state: 'detached' });
    const toast = getPage().locator('.toast');
    const isGreen = (await toast.getAttribute('class'))?.includes('check') === true;
    return { preview, toast: await toast.innerText(), isGreen };
  };
  return {
    ...actions,
    open,
    readVerdict,
    submit,
    /** Returns the verdict, as `Title: text`. */
    openClient: async (domain: string, descriptor: string): Promise<string> => {
      await open(`customer?${new URLSearchParams({ domain, descriptor })}`);
      return readVerdict();
    },
    /** Opens the dialog of a button, submits it, and dismisses the result. */
    change: async (button: string, fields?: Readonly<Record<string, string>>): Promise<Result> => {
      await click(button, getPage().getByRole('main'));
      const result = await submit(fields);
      await click('Dismiss');
      return result;
    },
  };
}
