/** The options of the import dialog, which are those of `weir customer import`. */

import { type Timestamp, timestampFromMs } from '@bufbuild/protobuf/wkt';
import { createInvalidError } from '../../core/operation-error.ts';
import { DATE_ORDER_NAMES, DATE_ORDERS } from '../../customers/csv/billing-dates.ts';
import { type OptionPair, parsePair } from '../../customers/csv/option-pair.ts';
import { parseExportTime, TIME_EXAMPLE } from '../../customers/records/dated-value.ts';
import { type Content, el } from '../element.ts';
import { renderField } from './modal.ts';

/** Each field holds a comma-separated list of `NAME=VALUE`, and is named after its flag. */
const LIST_FIELDS = {
  column: ['Rename columns', 'Tier=plan, Account=customer'],
  plan: ['Map plans', 'Pro Plan=pro, Free=default'],
  where: ['Import only rows with', 'Status=active'],
} as const;
type ListName = keyof typeof LIST_FIELDS;
const LIST_NAMES = Object.keys(LIST_FIELDS) as ListName[];

export const EMPTY_FORM = {
  column: '',
  plan: '',
  where: '',
  asOf: '',
  dateOrder: '',
  replace: false,
  allowOrphaned: false,
};
export type ImportForm = Readonly<typeof EMPTY_FORM>;

export function renderImportForm(
  form: ImportForm,
  isLocked: boolean,
  change: (form: ImportForm) => void,
): Content {
  const renderText = (
    name: ListName | 'asOf',
    [label, example]: readonly [string, string],
  ): Content =>
    renderField(
      name,
      label,
      el('input', {
        id: name,
        type: 'text',
        disabled: isLocked,
        placeholder: `Optional, such as ${example}`,
        value: form[name],
        onInput: (event) => change({ ...form, [name]: event.currentTarget.value }),
      }),
    );
  const renderCheckbox = (name: 'replace' | 'allowOrphaned', label: string): Content =>
    el(
      'label.checkbox',
      el('input', {
        type: 'checkbox',
        disabled: isLocked,
        checked: form[name],
        onChange: (event) => change({ ...form, [name]: event.currentTarget.checked }),
      }),
      label,
    );
  return [
    LIST_NAMES.map((name) => renderText(name, LIST_FIELDS[name])),
    renderText('asOf', ['Keep changes made after', TIME_EXAMPLE]),
    renderField(
      'date-order',
      'Date order',
      el(
        'select',
        {
          id: 'date-order',
          disabled: isLocked,
          value: form.dateOrder,
          onChange: (event) => change({ ...form, dateOrder: event.currentTarget.value }),
        },
        el('option', { value: '' }, 'Infer from the column'),
        DATE_ORDERS.map((order) => el('option', { value: order }, DATE_ORDER_NAMES[order])),
      ),
    ),
    renderCheckbox('replace', 'Remove the customers that are not in the file'),
    renderCheckbox('allowOrphaned', 'Allow orphaned records, whose plan or limit has no effect'),
  ];
}

export function toFlags(form: ImportForm): string[] {
  return [
    ...(form.replace ? ['--replace'] : []),
    ...(form.allowOrphaned ? ['--allow-orphaned'] : []),
    ...(form.asOf === '' ? [] : ['--as-of', form.asOf]),
    ...(form.dateOrder === '' ? [] : ['--date-order', form.dateOrder]),
    ...LIST_NAMES.flatMap((name) => splitList(form[name]).flatMap((text) => [`--${name}`, text])),
  ];
}

/** Throws an OperationError if a list is invalid. */
export function toUploadOptions(form: ImportForm) {
  const parseList = (name: ListName): OptionPair[] =>
    splitList(form[name]).map((text) =>
      parsePair(text, () =>
        createInvalidError(
          `Invalid entry '${text}': expected a list such as ${LIST_FIELDS[name][1]}.`,
        ),
      ),
    );
  return {
    renames: parseList('column'),
    planMappings: parseList('plan'),
    filters: parseList('where'),
    dateOrder: DATE_ORDERS.find((order) => order === form.dateOrder),
    isReplace: form.replace,
    allowOrphaned: form.allowOrphaned,
  };
}

/** Throws an OperationError if the time is invalid. */
export function toBeginOptions({ replace, asOf }: ImportForm): {
  replace: boolean;
  asOf?: Timestamp;
} {
  if (asOf === '') return { replace };
  const time = parseExportTime(asOf.trim());
  if (time !== null) return { replace, asOf: timestampFromMs(time) };
  throw createInvalidError(`Invalid time '${asOf}': expected a time such as ${TIME_EXAMPLE}.`);
}

function splitList(text: string): string[] {
  return text
    .split(',')
    .map((entry) => entry.trim())
    .filter(Boolean);
}
