/** The code snippets that the web UI shows have the same effect as its buttons. */
import test from 'ava';
import { Cluster } from '../../../lib/index.ts';
import {
  type ActionTarget,
  type ActionType,
  codeOf,
  isAction,
  runAction,
} from '../../../lib/local-cluster/web-ui/actions.ts';
import { createCalls } from '../../../lib/local-cluster/web-ui/calls.ts';

const MANY = Array.from({ length: 100 }, (_, index) => `n${index}`);
/** The groups of the mock cluster's network partition. */
const GROUPS = [
  ['a', 'b'],
  ['n-27', ...MANY],
];

/** Records each call with its arguments. */
function recordCalls(log: string[]): ActionTarget {
  const note =
    (name: string) =>
    async (...given: unknown[]) => {
      log.push(`${name} ${JSON.stringify(given)}`);
    };
  const notes = <Name extends string>(prefix: string, ...names: Name[]) =>
    Object.fromEntries(names.map((name) => [name, note(prefix + name)])) as Record<
      Name,
      ReturnType<typeof note>
    >;
  const planOf = (steps: string): ReturnType<NonNullable<ActionTarget['plan']>> => ({
    join: (id, options) => planOf(`${steps} join ${id} ${options?.rack}`),
    leave: (id) => planOf(`${steps} leave ${id}`),
    commit: note(`commit${steps}`),
  });
  return {
    nodeIds: GROUPS.flat(),
    ring: () => ({ members: [] }),
    node: (id) => ({
      ...notes(`${id} `, 'kill', 'restart', 'wipe', 'corrupt', 'pause', 'resume'),
      ...notes(`${id} `, 'slowDisk', 'skewClock'),
      isUp: true,
    }),
    network: {
      ...notes('', 'partition', 'block', 'unblock', 'heal'),
      link: (from, to) => notes(`${from} ${to} `, 'set'),
      faults: async () => [
        { type: 'partition', groups: GROUPS },
        { type: 'block', from: 'a', to: 'n-27' },
      ],
    },
    plan: () => planOf(''),
  };
}

const types: readonly ActionType[] = [
  'kill',
  'restart',
  'wipe',
  'pause',
  'resume',
  'slowDisk',
  'resetDisk',
  'isolate',
  'block',
  'unblock',
  'slow',
  'heal',
  'join',
  'leave',
];

/** Runs a code snippet, as a user who copied it would. */
const AsyncFunction = (async () => {}).constructor as new (
  parameter: string,
  body: string,
) => (cluster: ActionTarget) => Promise<void>;

test('web UI: the code snippet for an action makes the same calls as the action', async (t) => {
  const ofZones = [
    { type: 'join', zone: 'zone-2' },
    { type: 'block', groups: [['a'], ['n-27']] },
    { type: 'slowDisk', nodes: MANY },
  ] as const;
  for (const { type, ...rest } of [...types.map((type) => ({ type })), ...ofZones]) {
    const action = {
      type,
      nodes: ['a', 'n-27'],
      settings: { latencyMs: 50, loss: 0.1 },
      delayMs: 200,
      ...rest,
    };
    const [done, copied]: [string[], string[]] = [[], []];
    await runAction(recordCalls(done), action);
    await new AsyncFunction('cluster', codeOf(action, GROUPS))(recordCalls(copied));
    t.true(done.length > 0, type);
    t.deepEqual(copied.sort(), done.sort(), type);
  }
});

test('web UI: malformed actions are rejected', (t) => {
  t.true(isAction({ type: 'heal', nodes: [] }));
  for (const value of [
    null,
    'kill',
    {},
    { type: 'kill' },
    { type: 'toString', nodes: [] },
    { type: 'kill', nodes: 'a' },
    { type: 'kill', nodes: [1] },
    { type: 'slow', nodes: ['a'], settings: 5 },
    { type: 'slowDisk', nodes: ['a'] },
    { type: 'join', nodes: ['a'], zone: 1 },
    { type: 'block', nodes: ['a'], groups: ['a'] },
  ]) {
    t.false(isAction(value), JSON.stringify(value));
  }
});

test('web UI: concurrent isolations add up, and Unblock needs a blocked link', async (t) => {
  await using cluster = await Cluster.open({ nodes: 4, threads: 0, durability: 'memory' });
  const { act } = createCalls(cluster, { nowMs: 0, wallMs: 0 });
  await Promise.all(['a', 'b'].map((id) => act({ type: 'isolate', nodes: [id] })));
  await act({ type: 'block', nodes: ['c', 'd'] });
  await t.throwsAsync(act({ type: 'unblock', nodes: ['a', 'c'] }), { message: /^No link/ });
  await act({ type: 'unblock', nodes: ['c', 'd'] });
  t.deepEqual(await cluster.network.faults(), [
    { type: 'partition', groups: [['b'], ['a'], ['c', 'd']] },
  ]);
});
