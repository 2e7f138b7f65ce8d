/** The cases of messages.test.ts. Every change also gets a `--reason`. */
import { readFileSync } from 'node:fs';
import { PAGE_KEYS } from '../../../src/customers/usage/counter-source.ts';
import { ROUTES } from '../api/gateway-limits.ts';

export interface Case {
  /** The limits files. Requests go to the domain of the first one. */
  readonly limits: string | readonly string[];
  readonly env?: Readonly<Record<string, string>>;
  /** Commands and requests that come first. */
  readonly earlier?: readonly string[];
  readonly command: string;
  /** A request that the operator wants the command to change. */
  readonly request: string;
  /** A request that must stay allowed. */
  readonly bystander?: string;
  /** A part of the only warning. */
  readonly warning?: string;
  /** Why we accept that the warning is false, or that it is missing. */
  readonly exception?: string;
}

/** The other files that the cases name. */
export const FILES = {
  'hash.key': 'a secret of at least 16 bytes',
};

const define = (rules: string[], domain = 'shop') =>
  `domain: ${domain}\ndescriptors:\n${rules.map((rule) => `  - { ${rule} }\n`).join('')}`;
const limit = (fields = '') => `rate_limit: { unit: day, requests_per_unit: 2, ${fields} }`;
const under = (parent: string, rule: string) => `${parent}, descriptors: [{ ${rule} }]`;
const block = (target: string, domain = 'shop') =>
  `weir override set ${domain} ${target} --limit 0 --for 24h`;

const MASKED = 'masked_remote_address';
const USER_RULE = `key: user, ${limit('name: per-user, plans: { pro: 4 }')}`;
const ADDRESS_RULE = `key: remote_address, ${limit()}`;
const MASKED_RULE = `key: ${MASKED}, ${limit()}`;
const USERS = define([USER_RULE]);
const EVE = { limits: USERS, request: 'user=eve' };
const NO_PATTERN = 'is not a pattern';

const [IPV4, IPV6] = [`${MASKED}=192.0.2.7/32`, `${MASKED}=2001:db8:1:2::/64`];
const STARTER = readFileSync(
  new URL('../../../envoy/limits/starter.yaml', import.meta.url),
  'utf8',
);
const blockOnStarter = (value: string, request: string, warning?: string): Case => ({
  limits: STARTER,
  earlier: [IPV4, IPV6],
  command: block(`'*=${value}'`, "'*'"),
  request,
  ...(warning !== undefined && { warning }),
});
/** The request has passed once, unless `earlier` says otherwise. */
const blockValue = (rules: string[], value: string, request: string): Case => ({
  limits: define(rules),
  earlier: [request],
  command: block(`'*=${value}'`),
  request,
});
/** Envoy Gateway's rules for a sourceCIDR of the types Exact and Distinct. */
const EXACT = under('key: route, value: a', `key: ${MASKED}, value: 198.51.100.0/24, ${limit()}`);
const DISTINCT = under(
  'key: route, value: b',
  under(`key: ${MASKED}, value: 0.0.0.0/0`, ADDRESS_RULE),
);
const TO_EXACT = `route=a,${MASKED}=198.51.100.0/24`;
const TO_DISTINCT = `route=b,${MASKED}=0.0.0.0/0,remote_address=198.51.100.7`;
const NETWORK = `${MASKED}=198.51.100.0/24`;
const BY_ADDRESS = 'remote_address=198.51.100.7';
const HASHED = { VALUE_HASH_KEY_FILE: 'hash.key' };
const ID = 'Zm9vYmFyYmF6cXV4MTIzNA';
const FORM_ONLY = 'the check reads only the form of a blocked value, and looks for no counter';

/** Blocks a network that only the login rule gets. The other rule has traffic of another prefix length. */
const blockWider = (loginRule: string, request: string): Case => ({
  ...blockValue([MASKED_RULE, loginRule], '198.51.0.0/16', request),
  earlier: [NETWORK, request],
});
const WIDER_LOGIN = `path=/login,${MASKED}=198.51.0.0/16`;
/** These fill the sample of keys, which the memory store takes in the order of their creation. */
const MANY_ADDRESSES = Array.from(
  { length: PAGE_KEYS },
  (_, index) => `${MASKED}=10.0.${index >> 8}.${index & 255}/32`,
);

const EXPORTS = under('key: api_key', `key: route, value: export, ${limit()}`);

const VALUE_BLOCKS: Record<string, Case> = {
  'an address': { ...blockOnStarter('192.0.2.7', IPV4), bystander: `${MASKED}=192.0.2.8/32` },
  'the network that Envoy sends': blockOnStarter('2001:db8:1:2::/64', IPV6),
  'an ordinary value': blockOnStarter('eve', 'api_key=eve'),
  'an IPv6 address': blockOnStarter('2001:db8:1:2::7', IPV6, `use '${IPV6}'`),
  'a wider IPv4 network': blockOnStarter('192.0.2.0/24', IPV4),
  'a wider IPv6 network': blockOnStarter('2001:db8:1::/48', IPV6),
  'capital letters': blockOnStarter('2001:DB8:1:2::/64', IPV6),
  'a port': blockOnStarter('192.0.2.7:51234', IPV4, 'remove any port'),
  brackets: blockOnStarter('[2001:db8:1:2::7]', IPV6, 'remove any port, brackets'),
  'three numbers': blockOnStarter('192.0.2', IPV4, 'is not a valid address'),
  'leading zeros': blockOnStarter('192.0.2.007', IPV4, 'is not a valid address'),
  'a trailing separator': blockOnStarter('192.0.2.7;', IPV4, 'is not a valid address'),
  'an impossible prefix length': blockOnStarter('192.0.2.0/33', IPV4, 'is not a valid network'),
  'a pattern of addresses': blockOnStarter('192.0.2.*', IPV4, NO_PATTERN),
  'a pattern of keys': blockOnStarter('bot-*', 'api_key=bot-1', NO_PATTERN),
  'only a star': blockOnStarter('*', IPV4, NO_PATTERN),
  quotes: blockOnStarter('"eve"', 'api_key=eve', "use 'eve'"),
  'a trailing space': blockOnStarter('eve ', 'api_key=eve', "use 'eve'"),
  'a hash': { ...blockOnStarter(ID, 'api_key=eve', 'looks like a hash'), env: HASHED },
  'an ordinary value with traffic': blockValue([USER_RULE], 'eve', 'user=eve'),
  'a value that a rule has for every client': {
    ...blockValue([EXPORTS], 'export', 'api_key=k1,route=export'),
    bystander: 'api_key=k2,route=export',
    warning: 'blocks every client that sends route=export',
  },
  'a client of that rule': {
    ...blockValue([EXPORTS], 'k1', 'api_key=k1,route=export'),
    bystander: 'api_key=k2,route=export',
  },
  'a client with a rule of its own': {
    ...blockValue([USER_RULE, `key: user, value: eve, ${limit()}`], 'eve', 'user=eve'),
    bystander: 'user=ann',
  },
  'an address beside a rule for its network': {
    ...blockValue([EXACT, DISTINCT], '198.51.100.7', TO_DISTINCT),
    earlier: [TO_EXACT, TO_DISTINCT],
  },
  'an address beside a limit per network': {
    ...blockValue([ADDRESS_RULE, MASKED_RULE], '198.51.100.7', `${BY_ADDRESS} + ${NETWORK}`),
    bystander: `remote_address=198.51.100.8 + ${NETWORK}`,
  },
  'an address beside a rule with cidr and a limit per address on one path': {
    ...blockValue(
      [`cidr: [10.0.0.0/8], ${MASKED_RULE}`, MASKED_RULE, under('key: path', ADDRESS_RULE)],
      '198.51.100.7',
      NETWORK,
    ),
    warning: `use '${NETWORK}'`,
  },
  'a network beside a limit per address': blockValue(
    [ADDRESS_RULE, MASKED_RULE],
    '198.51.100.0/24',
    `${BY_ADDRESS} + ${NETWORK}`,
  ),
  'a network that a rule names': blockValue([EXACT, DISTINCT], '198.51.100.0/24', TO_EXACT),
  'a network that one of two rules gets': blockWider(
    under('key: path, value: /login', MASKED_RULE),
    WIDER_LOGIN,
  ),
  'a network among many addresses of its rule': {
    ...blockValue([MASKED_RULE], '198.51.100.0/24', NETWORK),
    env: { BACKEND_TYPE: 'memory' },
    earlier: [...MANY_ADDRESSES, NETWORK],
  },
  'a network under a list of values': blockWider(
    under('key: path, values: [/signup, /login]', MASKED_RULE),
    WIDER_LOGIN,
  ),
  'a network above another key': blockWider(
    under('key: path', under(`key: ${MASKED}`, USER_RULE)),
    `${WIDER_LOGIN},user=eve`,
  ),
  'a network that has a rule with cidr': {
    ...blockValue([MASKED_RULE, `cidr: [192.0.2.0/24], ${MASKED_RULE}`], '192.0.2.0/24', IPV4),
    bystander: `${MASKED}=192.0.3.7/32`,
  },
  'a network in a list': {
    ...blockValue(
      [MASKED_RULE, `values: [10.0.0.0/8, 198.51.100.0/24], ${MASKED_RULE}`],
      '198.51.100.0/24',
      NETWORK,
    ),
    earlier: [IPV4],
  },
  'a network under a wildcard': blockValue(
    [`value: 198.51.*, ${MASKED_RULE}`],
    '198.51.100.0/24',
    NETWORK,
  ),
  'an address that is unlimited, in a limited network': {
    ...blockValue(
      ['key: remote_address, rate_limit: { unlimited: true }', MASKED_RULE],
      '198.51.100.7',
      `${BY_ADDRESS} + ${NETWORK}`,
    ),
    warning: `use '${NETWORK}'`,
  },
  'a network without traffic': {
    ...blockValue([MASKED_RULE], '198.51.100.0/24', NETWORK),
    earlier: [],
  },
  'a network where only addresses are sent': {
    ...blockValue([ADDRESS_RULE], '198.51.100.0/24', BY_ADDRESS),
    bystander: 'remote_address=198.51.101.7',
  },
  'a network under another key': blockValue(
    [`key: net, ${limit()}`],
    '10.0.0.0/8',
    'net=10.0.0.0/8',
  ),
  'an address under another key': blockValue(
    [`key: client_ip, ${limit()}`],
    '192.0.2.7',
    'client_ip=192.0.2.7',
  ),
  'an address beside a domain of users': {
    ...blockOnStarter('192.0.2.7', IPV4),
    limits: [STARTER, USERS],
  },
  'an address that no limit matches': {
    ...blockValue([USER_RULE], '198.51.100.7', `user=eve + ${BY_ADDRESS}`),
    exception: 'any key can carry an address, and a block may precede its limit',
  },
  'a wider network without traffic': {
    ...blockOnStarter('192.0.2.0/24', IPV4),
    earlier: [],
  },
  'a network whose addresses share a counter': {
    ...blockValue(
      [MASKED_RULE, `cidr: [192.0.2.0/24], share_threshold: true, ${MASKED_RULE}`],
      '192.0.2.0/24',
      IPV4,
    ),
    earlier: [`${MASKED}=198.51.100.7/32`, IPV4],
  },
  'an address on the route of an Exact sourceCIDR': {
    ...blockValue([EXACT, DISTINCT], '198.51.100.7', TO_EXACT),
    exception: 'the warning would be false of the Distinct route',
  },
  'a network that only one domain gets': {
    limits: [define([MASKED_RULE]), define([ADDRESS_RULE], 'search')],
    earlier: [NETWORK],
    command: block("'*=198.51.100.0/24'", "'*'"),
    request: NETWORK,
  },
  'a network under another key, beside a limit per address': blockValue(
    [ADDRESS_RULE, `key: net, ${limit()}`],
    '10.0.0.0/8',
    'net=10.0.0.0/8',
  ),
  'a network that is narrower than the mask': {
    ...blockValue([MASKED_RULE], '198.51.100.0/28', NETWORK),
    warning: `use '${NETWORK}'`,
  },
  'an address behind a dual-stack proxy': {
    ...blockValue([ADDRESS_RULE], '192.0.2.66', 'remote_address=::ffff:192.0.2.66'),
    bystander: 'remote_address=::ffff:192.0.2.67',
  },
  'a real value like a hash': {
    ...blockValue([USER_RULE], ID, `user=${ID}`),
    env: HASHED,
    warning: 'looks like a hash',
    exception: FORM_ONLY,
  },
  'a real value with a star': {
    ...blockValue([USER_RULE], 'a*b', 'user=a*b'),
    warning: NO_PATTERN,
    exception: FORM_ONLY,
  },
  'a real value with a port': {
    ...blockValue([USER_RULE], '192.0.2.7:80', 'user=192.0.2.7:80'),
    warning: 'remove any port',
    exception: FORM_ONLY,
  },
};

const BY_OVERRIDE = block('user=eve');
const scale = (target: string, factor: number) =>
  `weir override set shop ${target} --scale ${factor}`;

const MODES: Record<string, Case> = {
  'a block in an open domain': {
    ...EVE,
    limits: define([USER_RULE], 'my shop'),
    earlier: ["weir override set 'my shop' --mode open"],
    command: block('user=eve', "'my shop'"),
    warning: 'no request is rejected while the domain is open',
  },
};

const OFFICES = define([
  `cidr: [10.66.0.0/16], share_threshold: true, key: remote_address, ${limit('name: offices')}`,
]);
const [OFFICE, NEIGHBOR] = ['remote_address=10.66.0.1', 'remote_address=10.66.0.2'];
const SHARED_FILES = define([`key: file, value: /a/*, share_threshold: true, ${limit()}`]);
const COVERS_OTHERS = 'the block also covers the other values that share this counter';
const inOffice = (command: string): Case => ({
  limits: OFFICES,
  command,
  request: OFFICE,
  bystander: NEIGHBOR,
});

const CHANGES_OTHERS = 'changes the limit of all values that share this counter';
const SHARED_COUNTERS: Record<string, Case> = {
  'a block of an address': { ...inOffice(block(OFFICE)), warning: COVERS_OTHERS },
  'a block without Redis': {
    ...inOffice(block(OFFICE)),
    env: { BACKEND_TYPE: 'memory' },
    warning: COVERS_OTHERS,
  },
  'a block by value': inOffice(block("'*=10.66.0.1'")),
  'a block of a customer': inOffice(`weir customer block shop ${OFFICE}`),
  'a block without share_threshold': {
    ...inOffice(block(OFFICE)),
    limits: OFFICES.replace('share_threshold: true, ', ''),
  },
  'a block under a wildcard': {
    limits: SHARED_FILES,
    command: block('file=/a/x'),
    request: 'file=/a/x',
    bystander: 'file=/a/y',
    warning: COVERS_OTHERS,
  },
  'a block in a list of values': {
    ...EVE,
    command: BY_OVERRIDE,
    limits: define([`values: [ann, eve], share_threshold: true, ${USER_RULE}`]),
    bystander: 'user=ann',
    warning: COVERS_OTHERS,
  },
  'a block of the pattern': {
    limits: SHARED_FILES,
    command: block("'file=/a/*'"),
    request: 'file=/a/y',
  },
  'a raise': {
    limits: OFFICES,
    command: scale(OFFICE, 2),
    request: NEIGHBOR,
    warning: CHANGES_OTHERS,
    exception: 'the neighbor gets the raise, as the warning says, and is not rejected',
  },
  'a limit of 0 by name': {
    ...inOffice(`weir override set shop ${OFFICE} --limit offices=0`),
    warning: CHANGES_OTHERS,
  },
  'an emptied limit': { ...inOffice(scale(OFFICE, 0)), warning: CHANGES_OTHERS },
};

const ROUTE = `${ROUTES.daily}=${ROUTES.daily},rule-0-match-0`;
const onRoute = (command: string, value: string, sent = value): Case => ({
  limits: define([
    under(`key: '${ROUTES.daily}', value: '${ROUTES.daily}'`, `key: rule-0-match-0, ${limit()}`),
  ]),
  command: command.replace('TARGET', `shop '${ROUTE}=${value}'`),
  request: `${ROUTE}=${sent}`,
});

const GENERATED_NAMES: Record<string, Case> = {
  'a block of a customer': onRoute('weir customer block TARGET', 'eve'),
  'an override': onRoute('weir override set TARGET --limit 5', 'eve'),
  'a reset': onRoute('weir counter reset TARGET', 'eve'),
  'a real pattern': {
    ...onRoute('weir customer block TARGET', 'bot-*', 'bot-1'),
    warning: "'bot-*' is not a pattern",
  },
};

export const CASES = {
  'a block by value': VALUE_BLOCKS,
  'a mode': MODES,
  'a counter that values share': SHARED_COUNTERS,
  "Envoy Gateway's route name": GENERATED_NAMES,
};
