/** Tests the REPL commands of `ringlet start` that change the ring. */
import test from 'ava';
import type { JoinOptions, RingPlan } from '../../../lib/cluster/ring/ring-plan.ts';
import type { RingTransition } from '../../../lib/cluster/ring/ring-transition.ts';
import type { Screen } from '../../../lib/local-cluster/repl/command.ts';
import { createRepl } from '../../../lib/local-cluster/repl/repl.ts';
import { createTarget, openRepl, plansOn } from '../../helpers/command/repl-target.ts';

const NOTHING_CHANGED = 'No ring change is in progress, and this session has not started one.';

test('REPL: `ring` prints the members, and invalid membership changes are rejected', async (t) => {
  const run = openRepl();
  t.deepEqual(await run('ring'), [
    'ring epoch 2, 64 partitions',
    'a  leaving  weight 2  -  64 partitions',
    'pending: join f',
  ]);
  t.deepEqual(await run('transfers'), [NOTHING_CHANGED]);
  await t.throwsAsync(run('leave b'), { message: /too few for N=3/ });
  await t.throwsAsync(run('remove a'), {
    message: /^Node a is still running\. Use `leave a` to move its data/,
  });
  await t.throwsAsync(run('join f weight=0'), { message: /weight: got 0/ });
  await t.throwsAsync(run('weight a much'), { message: /weight: got "much"/ });
});

test('REPL: `join` prints the data to rebalance and the resulting balance', async (t) => {
  const text = (await openRepl({ plan: plansOn([]) })('join f')).join('\n');
  t.regex(text, /^f +0 +\d+$/m);
  t.regex(text, /^partition replicas +before +after$/m);
  t.regex(text, /replicas to move .* records, .* bytes$/m);
  t.regex(text, /^balance 1 -> 1\.\d+ \(1 is perfect\)$/m);
  t.regex(text, /^rack spread 100% -> 100%$/m);
});

test('REPL: `ring watch` refreshes until the user stops it', async (t) => {
  const shown: (readonly string[])[] = [];
  const screen: Screen = {
    show: async (lines) => shown.push(lines) < 3,
    clear: () => shown.push([]),
  };
  const run = openRepl({ screen });
  const ring = await run('ring');
  t.deepEqual(shown, []);
  t.deepEqual(await run('ring watch'), ring);
  t.deepEqual(shown, [ring, ring, ring, []]);
  t.deepEqual(await openRepl()('ring watch'), ring);
  await t.throwsAsync(run('ring wacth'), { message: 'Invalid arguments. Usage: ring [all|watch]' });
});

test('REPL: `plan` stages ring changes until `commit` or `discard`', async (t) => {
  const log: string[] = [];
  const run = openRepl({ plan: plansOn(log) });
  for (const command of ['preview', 'commit', 'discard']) {
    await t.throwsAsync(run(command), { message: 'There is no plan. Start one with `plan`.' });
  }
  await run('plan');
  await t.throwsAsync(run('commit'), { message: /^The plan is empty\./ });
  await run('join f');
  await t.throwsAsync(run('join f'), { message: /"f" is already in use/ });
  await run('leave b');
  const text = await run('plan');
  t.is(text[0], '2 changes planned');
  t.regex(text.join('\n'), /^b +\d+ +0$/m);
  t.regex(text.join('\n'), /^f +0 +\d+$/m);
  t.deepEqual(await run('preview'), text);
  t.deepEqual(log, []);
  t.deepEqual((await run('commit')).slice(0, -1), text.slice(1));
  t.deepEqual(log, ['commit']);

  await run('plan');
  await run('leave a');
  await run('discard');
  t.deepEqual(log, ['commit']);
  await run('leave b');
  t.deepEqual(log, ['commit', 'commit']);
});

test('REPL: a ring plan can be corrected after `commit` rejects it', async (t) => {
  const run = openRepl();
  await run('plan');
  await run('leave b');
  t.regex((await run('preview')).at(-1)!, /too few for N=3/);
  await t.throwsAsync(run('commit'), { message: /too few for N=3/ });
  await run('join f');
  t.notRegex((await run('preview')).join(), /too few/);
});

test('REPL: rack names are parsed as strings, and `none` means no rack', async (t) => {
  const racks: unknown[] = [];
  const create = () => {
    const plan = plansOn([])();
    const { join, setRack } = plan;
    return Object.assign(plan, {
      join: (id: string, options: JoinOptions) => {
        racks.push(options.rack);
        return join.call(plan, id, options);
      },
      setRack: (id: string, rack: string | null) => {
        racks.push(rack);
        return setRack.call(plan, id, rack);
      },
    });
  };
  const run = openRepl({ plan: create });
  for (const name of ['1', 'true', 'none']) {
    await run(`join f weight=2 rack=${name}`);
    await run(`rack a ${name}`);
  }
  t.deepEqual(racks, ['1', '1', 'true', 'true', null, null]);
});

test('REPL: partition transfers can be listed, and paused, resumed or canceled individually', async (t) => {
  const log: string[] = [];
  const note = (what: string) => async () => {
    log.push(what);
    return what !== 'cancel';
  };
  const transfer = {
    partition: 7,
    from: 'a',
    to: 'f',
    state: 'copying',
    source: 'b',
    recordCount: 3,
    bytes: 40,
    pause: note('pause'),
    resume: note('resume'),
    cancel: note('cancel'),
  };
  const change = {
    done: Promise.resolve(),
    progress: async () => ({
      stage: 'copying',
      isPaused: true,
      waitingFor: ['f'],
      lacking: { f: 1 },
      movedCount: 3,
    }),
    transfers: async () => [transfer],
  };
  const same = { before: 1, after: 1 };
  const preview = {
    members: [],
    moves: [],
    waitsFor: [],
    problems: [],
    warnings: [],
    balance: same,
    rackSpread: same,
  };
  const plan = { join: () => plan, preview: async () => preview, commit: async () => change };
  const run = openRepl({ plan: () => plan as unknown as RingPlan });
  await t.throwsAsync(run('pause f 7'), {
    message: /Partition 7 is not being transferred to node f/,
  });
  await run('join f');
  const lines = await run('transfers');
  t.is(lines[0], 'copying, paused until `resume`, waiting for f; 3 records moved');
  t.regex(lines.at(-1)!, /^f +7 +b +3 +40 +copying$/);
  t.deepEqual(await run('pause f 7'), ['transfer of partition 7 to f paused']);
  t.deepEqual(await run('resume f 7'), ['transfer of partition 7 to f resumed']);
  t.deepEqual(await run('cancel f 7'), ['This transfer has nothing to copy at the moment.']);
  t.deepEqual(log, ['pause', 'resume', 'cancel']);
  await t.throwsAsync(run('cancel f 8'), {
    message: /Partition 8 is not being transferred to node f/,
  });
});

test('REPL: `wait` shows rebalancing progress and can be interrupted in a terminal, but blocks in a script', async (t) => {
  const { promise, resolve } = Promise.withResolvers<void>();
  const change = {
    done: promise,
    progress: async () => ({ stage: 'agreeing', waitingFor: ['d'], lacking: {}, movedCount: 0 }),
    transfers: async () => [],
  };
  const transition = () => change as unknown as RingTransition;
  const shown: (readonly string[])[] = [];
  const screen: Screen = { show: async (lines) => shown.push(lines) < 2, clear: () => {} };
  const line = 'agreeing, waiting for d; 0 records moved';
  t.deepEqual(await openRepl({ screen, transition })('wait'), [line]);
  t.deepEqual(shown[1], [line, 'press Enter to stop waiting']);
  const answer = openRepl({ transition })('wait');
  resolve();
  t.deepEqual(await answer, ['done']);
});

test('REPL: in a script, `wait` fails instead of hanging on a down node or a paused ring change', async (t) => {
  const waitFor = (progress: object) => {
    const change = {
      done: new Promise(() => {}),
      progress: async () => ({ stage: 'agreeing', waitingFor: [], movedCount: 0, ...progress }),
      transfers: async () => [],
    };
    const transition = () => change as unknown as RingTransition;
    return openRepl({ transition })('wait');
  };
  await t.throwsAsync(waitFor({ waitingFor: ['a', 'b'] }), {
    message: /waiting for node b, which is down\. Run `restart b` or `remove b` before `wait`\.$/,
  });
  await t.throwsAsync(waitFor({ isPaused: true }), { message: /paused\. Run `resume`/ });
});

test('REPL: `pause`, `resume` and `cancel` without arguments apply to the latest ring change', async (t) => {
  const log: string[] = [];
  const run = openRepl({ plan: plansOn(log) });
  for (const command of ['pause', 'resume', 'cancel']) {
    await t.throwsAsync(run(command), {
      message: NOTHING_CHANGED,
    });
  }
  await run('join f');
  t.deepEqual(await run('pause'), ['ring change paused']);
  t.deepEqual(await run('resume'), ['ring change resumed']);
  t.deepEqual(await run('cancel'), ['ring change canceled']);
  t.deepEqual(log, ['commit', 'pause', 'resume', 'cancel']);
  for (const name of ['pause', 'resume', 'cancel']) {
    const advice =
      {
        pause: '. To pause the node itself, use `freeze a`.',
        resume: '. To resume the node itself, use `thaw a`.',
      }[name] ?? '';
    const message = `Invalid arguments. Usage: ${name} [NODE PARTITION]${advice}`;
    await t.throwsAsync(run(`${name} a`), { message });
  }
});

test('REPL: the JSON result of a ring command is its text', async (t) => {
  const controls = (isDone: boolean) => {
    const act = async () => isDone;
    return { pause: act, resume: act, cancel: act };
  };
  const change = {
    ...controls(true),
    transfers: async () => [
      { to: 'f', partition: 7, ...controls(true) },
      { to: 'f', partition: 8, ...controls(false) },
    ],
  };
  const idle = createRepl(createTarget({ plan: plansOn([]) }));
  const busy = createRepl(createTarget({ transition: () => change as unknown as RingTransition }));
  for (const [shell, line, result] of [
    [idle, 'transfers', NOTHING_CHANGED],
    [idle, 'wait', NOTHING_CHANGED],
    [idle, 'plan', 'Ring changes are now collected until you `commit` or `discard` them.'],
    [
      idle,
      'join f',
      'Added to the plan. Use `preview` to see its effect, or `commit` to start it.',
    ],
    [idle, 'discard', 'plan discarded'],
    [busy, 'pause', 'ring change paused'],
    [busy, 'resume', 'ring change resumed'],
    [busy, 'cancel', 'ring change canceled'],
    [busy, 'freeze a', 'a frozen'],
    [busy, 'thaw a', 'a thawed'],
    [busy, 'pause f 7', 'transfer of partition 7 to f paused'],
    [busy, 'resume f 7', 'transfer of partition 7 to f resumed'],
    [busy, 'cancel f 7', 'transfer of partition 7 to f canceled'],
    [busy, 'cancel f 8', 'This transfer has nothing to copy at the moment.'],
  ] as const) {
    t.is((await shell.execute(line)).result, result, line);
  }
});
