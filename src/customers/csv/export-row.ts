/** Formats customer records as table rows. Importing these rows restores the same records. */

export interface ExportedCustomer {
  readonly descriptor: string;
  readonly plan: string;
  readonly limits: readonly { readonly name: string; readonly amount: string }[];
  readonly billingDay: string;
  readonly blocked: boolean;
  readonly datedValues: readonly { readonly summary: string }[];
}

/** IDs are exported as `key=value`, so a spreadsheet cannot turn `00123` or `1e5` into a number. */
export const EXPORT_TITLES = [
  'descriptor',
  'plan',
  'limits',
  'billing_day',
  'blocked',
  'dated_values',
];

export function toExportRow(customer: ExportedCustomer): string[] {
  const { descriptor, plan, limits, billingDay, blocked, datedValues } = customer;
  return [
    // Escapes outer whitespace, a leading `#` and invisible characters with a backslash. An import would otherwise trim
    // the whitespace, skip the row as a comment, or reject the row.
    descriptor.replace(/^[^\S ]|^#|\s$|[\ufffd\u200b\p{Cc}]/gu, '\\$&').replace(/^[^=,]+$/, '$&='),
    plan,
    limits.map(({ name, amount }) => (name === '' ? amount : `${name}=${amount}`)).join('; '),
    billingDay,
    blocked ? 'yes' : 'no',
    datedValues.map(({ summary }) => summary).join('; '),
  ];
}
