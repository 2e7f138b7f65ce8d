/** Conditions and costs that Envoy loads, but that cannot work. They run with the cases of traffic-cases.ts. */
import { typedList, USER } from './support.ts';
import { GET, is, type TrafficMistake, type Variant, when } from './traffic-cases.ts';

const dead = (name: string, matcher: object): TrafficMistake => ({
  name,
  broken: when([matcher]),
  corrected: when([GET, is(':path', { prefix: '/api/' })]),
  text: 'misses the requests',
  codes: ['never-sent'],
});
const costBy = (attribute: string, ...others: object[]): Variant => ({
  host: typedList(...others, {
    ...USER,
    hits_addend: { format: `%CEL(${attribute} == '/search' ? 5 : 1)%` },
  }),
});

export const ITEM_MISTAKES: readonly TrafficMistake[] = [
  dead('path without its colon', is('path', { prefix: '/api' })),
  dead('a glob in a prefix', is(':path', { prefix: '/api/*' })),
  dead('a variable in an expression', is(':path', { safe_regex: { regex: '/api/{name}' } })),
  dead('lowercase methods in an expression', is(':method', { safe_regex: { regex: 'get|put' } })),
  {
    name: 'a misspelled attribute in a cost',
    broken: costBy('request.urlpath'),
    corrected: costBy('request.url_path'),
    codes: ['never-sent'],
    text: 'drops the whole item',
  },
  {
    name: 'a plain item beside one with a cost',
    broken: costBy('request.url_path', USER),
    corrected: costBy('request.url_path'),
    codes: ['counted-twice'],
    text: 'pays both costs',
    allowed: [1, 3],
  },
];
