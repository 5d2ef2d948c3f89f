/**
 * The commands of scenario scripts for requests, waiting and output. Fault injection is in
 * `test/helpers/scenario/scenario-faults.ts`, and membership changes are in
 * `test/helpers/scenario/scenario-ring.ts`.
 */
import type { ActorAddress } from '../../../lib/core/base/address.ts';
import { suggestion } from '../../../lib/core/base/suggestion.ts';
import { defaultBackground } from '../../../lib/core/config/background.ts';
import { defaultLimits } from '../../../lib/core/config/limits.ts';
import { createTraceFilter } from '../../../lib/simulator/model-host/world/trace.ts';
import type { RequestWords, Scenario } from './scenario.ts';
import { assertionCommands } from './scenario-assertions.ts';
import { faultCommands } from './scenario-faults.ts';
import { ringCommands } from './scenario-ring.ts';
import {
  type Command,
  MANY,
  type Options,
  parseMs,
  parseNodes,
  parseValue,
  splitOptions,
} from './scenario-words.ts';

/**
 * Executes one line of a script.
 * @throws {Error} if the command is unknown, has invalid arguments, or fails
 */
export function executeCommand(scenario: Scenario, line: string): void {
  const [name = '', ...rest] = line.trim().split(/\s+/);
  const { words, options } = splitOptions(rest);
  const command = Object.hasOwn(commands, name) ? commands[name] : undefined;
  if (command === undefined) {
    throw new Error(withSuggestion(`unknown command \`${name}\``, name, Object.keys(commands)));
  }
  const { usage } = command;
  if (words.length < command.words[0] || words.length > command.words[1]) {
    throw new Error(`usage: ${name} ${usage}`.trimEnd());
  }
  const { options: known = [] } = command;
  for (const option of Object.keys(options)) {
    if (known === 'any' || known.includes(option)) continue;
    throw new Error(
      `${withSuggestion(`unknown option \`${option}\``, option, known)} Usage: ${name} ${usage}`,
    );
  }
  command.run(scenario, words, options);
}

const quorumOptions = ['n', 'r', 'w', 'pr', 'pw', 'dw', 'strict', 'timeout'];
const quorumUsage = '[n=] [r=] [w=] [pr=] [pw=] [dw=] [strict=true] [timeout=TIME]';
const requestOptions = [...quorumOptions, 'as', 'context', 'coordinator', 'only', 'session'];
const requestUsage = `[context=NAME] [as=NAME] [coordinator=NODE] [only=NODE] [session=NAME] ${quorumUsage}`;

const requestCommands: Readonly<Record<string, Command>> = {
  put: {
    usage: `KEY VALUE [ttl=TIME] ${requestUsage}`,
    words: [2, 2],
    options: [...requestOptions, 'ttl'],
    run: (scenario, words, options) => startRequest(scenario, ['put', ...words], options)(),
  },
  delete: {
    usage: `KEY ${requestUsage}`,
    words: [1, 1],
    options: requestOptions,
    run: (scenario, words, options) => startRequest(scenario, ['delete', ...words], options)(),
  },
  get: {
    usage: `KEY [all] [as=NAME] [session=NAME] ${quorumUsage}`,
    words: [1, 2],
    options: requestOptions,
    run: (scenario, words, options) => startRequest(scenario, ['get', ...words], options)(),
  },
  scan: {
    usage: `KEY COUNT [keys] ${quorumUsage}; scans KEY's partition, and \`keys\` omits the values`,
    words: [2, 3],
    options: quorumOptions,
    run: (scenario, [key, count, what], options) => {
      if (what !== undefined && what !== 'keys') throw new Error('expected keys or nothing');
      const words = requestWords(scenario, options);
      scenario.scan(key!, Number(count), what === 'keys', words)();
    },
  },
  start: {
    usage: 'put|delete|get …; starts the request without waiting for its result',
    words: [2, 3],
    options: requestOptions,
    run: (scenario, words, options) => {
      startRequest(scenario, words, options);
    },
  },
};

const workCommands: Readonly<Record<string, Command>> = {
  flood: {
    usage: `COUNT put|get KEY ${quorumUsage}; sends concurrent requests without a context`,
    words: [3, 3],
    options: quorumOptions,
    run: (scenario, [count, operation, key], options) => {
      if (operation !== 'put' && operation !== 'get') throw new Error('expected put or get');
      const value = operation === 'put' ? 'flood' : null;
      const words = requestWords(scenario, options);
      scenario.print(scenario.flood(Number(count), key!, value, words));
    },
  },
  repair: {
    usage: 'KEY; repairs the partition of the key',
    words: [1, 1],
    run: (scenario, [key]) => scenario.repair(key!),
  },
  converge: {
    usage: '[TIME]; waits until replicas agree and no hints are left',
    words: [0, 1],
    run: (scenario, [time = '10m']) => scenario.converge(parseMs(time)),
  },
  collect: {
    usage: '[TIME]; waits until no deleted or expired key is left',
    words: [0, 1],
    run: (scenario, [time = '10m']) => scenario.collect(parseMs(time)),
  },
  hints: {
    usage: '[NODES]',
    words: [0, 1],
    run: (scenario, [names = '*']) => scenario.showHints(parseNodes(scenario, names)),
  },
  peers: {
    usage: 'NODE; prints the status of each peer as this node sees it',
    words: [1, 1],
    run: (scenario, [name]) => {
      const { world } = scenario;
      const verdicts = world.node(scenario.upNode(name!)).peers.map(({ peer, verdict }) => {
        return `${world.nameOf(peer)} ${verdict}`;
      });
      scenario.print(verdicts.join('  '));
    },
  },
};

function startRequest(scenario: Scenario, words: readonly string[], options: Options): () => void {
  const [operation, key = '', third] = words;
  const request = requestWords(scenario, options);
  if (operation === 'delete' && third === undefined) return scenario.put(key, null, request);
  if (operation === 'put' && third !== undefined) return scenario.put(key, third, request);
  if (operation !== 'get' || (third ?? 'all') !== 'all') {
    throw new Error('expected put KEY VALUE, delete KEY or get KEY [all]');
  }
  if (request.context !== undefined || request.coordinator !== undefined) {
    throw new Error('a get takes no context, and `prefer` chooses its coordinator');
  }
  return scenario.get(key, third === undefined ? 'quorum' : 'all', request);
}

function requestWords(scenario: Scenario, options: Options): RequestWords {
  const { context, as, coordinator, session, timeout, ttl, n, r, w, pr, pw, dw, strict } = options;
  return {
    context,
    as,
    session,
    coordinatorId: options.only,
    coordinator: coordinator === undefined ? undefined : scenario.node(coordinator),
    timeoutMs: timeout === undefined ? undefined : parseMs(timeout),
    ttlMs: ttl === undefined ? undefined : parseMs(ttl),
    replication: {
      n: parseCopies(n),
      r: parseCopies(r),
      w: parseCopies(w),
      pr: parseCopies(pr),
      pw: parseCopies(pw),
      dw: parseCopies(dw),
      strict: strict === undefined ? undefined : strict === 'true',
    },
  };
}

function parseCopies(text: string | undefined): number | undefined {
  return text === undefined ? undefined : Number(text);
}

const worldCommands: Readonly<Record<string, Command>> = {
  cluster: {
    usage:
      '[nodes=5] [n=] [r=] [w=] [pr=] [pw=] [dw=] [strict=] [seed=1] and any option, limit or background period of a cluster',
    words: [0, 0],
    options: 'any',
    run: (scenario, _, options) => openCluster(scenario, options),
  },
  run: { usage: 'TIME', words: [1, 1], run: (scenario, [time]) => scenario.run(parseMs(time!)) },
  quiet: { usage: '', words: [0, 0], run: (scenario) => scenario.quiet() },
  trace: {
    usage: 'on [TEXT …] | off',
    words: [1, MANY],
    run: (scenario, [state, ...texts]) => {
      if (state === 'off') scenario.trace(null);
      else if (state !== 'on') throw new Error('usage: trace on [TEXT …] | off');
      else scenario.trace(texts.length === 0 ? 'messages' : createTraceFilter(texts.join(',')));
    },
  },
  show: { usage: 'KEY', words: [1, 1], run: (scenario, [key]) => scenario.show(key!) },
  prefer: {
    usage: 'NODES; load balancing picks these coordinators and replicas, in this order',
    words: [1, 1],
    run: (scenario, [names]) => {
      scenario.probe.preferred = parseNodes(scenario, names!);
    },
  },
  nodes: {
    usage: '',
    words: [0, 0],
    run: (scenario) => scenario.print(eachNode(scenario, (node) => stateOf(scenario, node))),
  },
  counters: {
    usage: 'NAME',
    words: [1, 1],
    run: (scenario, [name]) => {
      scenario.print(eachNode(scenario, (node) => counterOf(scenario, node, name!)));
    },
  },
};

/** The nested option groups of a cluster. Scripts write all options flat, on one line. */
const groups = {
  replication: ['n', 'r', 'w', 'pr', 'pw', 'dw', 'strict'],
  background: Object.keys(defaultBackground),
  limits: Object.keys(defaultLimits),
} as const;

/**
 * The default anti-entropy interval of one day, so that it runs only when a script advances the
 * clock that far or uses `repair`.
 */
const SELDOM_MS = 86_400_000;

/** Opens a cluster that by default has one thread per node. Its seed only places the keys. */
function openCluster(scenario: Scenario, options: Options): void {
  const { lastWriterWins = 'false', nodes = '5', ...others } = options;
  if (lastWriterWins !== 'true' && lastWriterWins !== 'false') {
    throw new Error(`lastWriterWins: got ${lastWriterWins}, expected true or false`);
  }
  const given: Record<keyof typeof groups | 'rest', Record<string, unknown>> = {
    replication: {},
    background: { antiEntropyMs: SELDOM_MS },
    limits: {},
    rest: {},
  };
  for (const [name, text] of Object.entries(others)) {
    given[groupOf(name)][name] = parseValue(text);
  }
  const { replication, background, limits, rest } = given;
  scenario.open({
    seed: 1,
    partitions: 8,
    readRepairSample: 0,
    threads: Number(nodes),
    ...rest,
    nodes: Number(nodes),
    scheduler: { type: 'ordered' },
    lastWriterWins: lastWriterWins === 'true',
    replication,
    background,
    limits,
  });
}

function groupOf(name: string): keyof typeof groups | 'rest' {
  const names = Object.keys(groups) as (keyof typeof groups)[];
  return names.find((group) => (groups[group] as readonly string[]).includes(name)) ?? 'rest';
}

function eachNode(scenario: Scenario, what: (node: ActorAddress) => string): string {
  const { world } = scenario;
  return world.nodes.map((node) => `${world.nameOf(node)} ${what(node)}`).join('  ');
}

function stateOf({ world }: Scenario, node: ActorAddress): string {
  if (!world.isUp(node)) return 'down';
  return world.isPaused(node) ? 'paused' : 'up';
}

function counterOf({ world }: Scenario, node: ActorAddress, name: string): string {
  if (!world.isUp(node)) return '-';
  const counters: Readonly<Record<string, number>> = { ...world.node(node).counters };
  const value = counters[name];
  if (value !== undefined) return String(value);
  throw new Error(withSuggestion(`there is no counter ${name}`, name, Object.keys(counters)));
}

function withSuggestion(problem: string, name: string, known: readonly string[]): string {
  return `${problem}. ${suggestion(name, known)}`.trimEnd();
}

const commands: Readonly<Record<string, Command>> = {
  ...worldCommands,
  ...assertionCommands,
  ...requestCommands,
  ...workCommands,
  ...faultCommands,
  ...ringCommands,
};
