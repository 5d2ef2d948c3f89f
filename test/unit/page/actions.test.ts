/** The code snippets that the web UI shows have the same effect as its buttons. */
import test from 'ava';
import {
  type ActionTarget,
  type ActionType,
  codeOf,
  isAction,
  runAction,
} from '../../../lib/local-cluster/web-ui/actions.ts';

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
    nodeIds: ['a', 'b', 'n-27'],
    node: (id) => notes(`${id} `, 'kill', 'restart', 'wipe', 'pause', 'resume', 'slowDisk'),
    network: {
      ...notes('', 'partition', 'block', 'unblock', 'heal'),
      link: (from, to) => notes(`${from} ${to} `, 'set'),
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
    { type: 'slowDisk', nodes: Array.from({ length: 100 }, (_, index) => `n${index}`) },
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
    await new AsyncFunction('cluster', codeOf(action))(recordCalls(copied));
    t.true(done.length > 0, type);
    t.deepEqual(copied, done);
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
