/** The body of a limits file with a per-user limit, and one limit for each of the routes `r0`, `r1` and so on. */
export function formatManyLimits(perUser: number, routes: number): string {
  return [
    'descriptors:',
    `  - { key: user, rate_limit: { unit: second, requests_per_unit: ${perUser} } }`,
    ...Array.from(
      { length: routes },
      (_, n) =>
        `  - { key: route, value: r${n}, rate_limit: { unit: second, requests_per_unit: 9 } }`,
    ),
  ].join('\n');
}
