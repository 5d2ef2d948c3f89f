/** The faults that `chaos` draws, and the moves that shrink a timeline. */
import test from 'ava';
import { parseEvent } from '../../../lib/benchmarking/plan/events.ts';
import {
  ClusterState,
  selectedIdsOf,
} from '../../../lib/benchmarking/run/timeline/cluster-state.ts';
import { drawChaos, parseChaos } from '../../../lib/faults/chaos.ts';
import { parseFault } from '../../../lib/faults/parse-fault.ts';
import { faultAt } from '../../../lib/faults/player.ts';
import { type RunCase, timelineMoves } from '../../../lib/faults/timeline-moves.ts';
import { Topology } from '../../../lib/faults/topology.ts';
import { parseCommand } from '../../../lib/local-cluster/repl/repl.ts';
import { shrink, shrinkSteps } from '../../../lib/simulator/shared/shrinker.ts';

const nodesOf = (count: number, zoneCount = 0) =>
  Array.from({ length: count }, (_, index) => ({
    id: `n${index}`,
    rack: zoneCount ? `zone-${1 + (index % zoneCount)}` : null,
    isLeaving: false,
  }));

function draw(text: string, seed: number, nodes = nodesOf(5), others = {}) {
  const config = { seed, durability: 'full', requestTimeoutMs: 5000, ...others } as const;
  return drawChaos(parseChaos(text), { config, topology: new Topology(nodes), ...others });
}

test('every drawn command is valid at its time, and no fault remains', (t) => {
  for (let seed = 0; seed < 120; seed++) {
    const nodes = [nodesOf(1), nodesOf(2), nodesOf(5), nodesOf(9, 3), nodesOf(60)][seed % 5]!;
    const events = draw(seed % 3 ? 'for 20s' : 'kill,wipe,stall for 0.5s', seed, nodes);
    const state = new ClusterState(nodes);
    for (const { command, atSeconds, undoes, ...parsed } of events) {
      t.deepEqual(parseFault(parseCommand(command)), parsed.fault);
      const ids = selectedIdsOf(parsed, state.topology);
      const isBusy = (id: string) =>
        [state.faults.down, state.faults.frozen, state.faults.slowDisks].some((set) => set.has(id));
      t.true(
        ids.every((id) => isBusy(id) === (undoes !== undefined)),
        `seed ${seed}: ${command}`,
      );
      if (parsed.name === 'wipe') t.is(state.faults.down.size, 0);
      if (parsed.name === 'isolate') state.topology.selectIsolated(parsed.words[0]!.split(','));
      t.true(atSeconds < (seed % 3 ? 20 : 0.5));
      state.apply(parsed, ids);
    }
    t.true(events.length > 0);
    t.deepEqual(
      [
        state.faults.down.size,
        state.faults.frozen.size,
        state.faults.slowDisks.size,
        state.faults.hasNetworkFaults,
      ],
      [0, 0, 0, false],
    );
  }
});

test('the default faults depend on the seed, include a stall, and cannot lose writes', (t) => {
  t.deepEqual(draw('', 1), draw('seed 1', 2));
  t.notDeepEqual(draw('', 1), draw('', 2));
  const textOf = (others = {}) =>
    [1, 2, 3]
      .flatMap((seed) => draw('', seed, nodesOf(5), others))
      .map(({ command }) => command)
      .join('\n');
  t.regex(textOf(), /^slow-disk n0,n1,n2,n3,n4 6000ms$/m);
  t.notRegex(textOf(), /wipe|corrupt/);
  t.notRegex(textOf({ durability: 'memory' }), /kill|slow-disk/);
  t.notRegex(textOf({ reserved: ['n1'], isNetworkReserved: true }), /n1|heal/);
});

test('an invalid request names its problem', (t) => {
  t.deepEqual(parseChaos('kill, link for 1m 30s seed 7'), {
    kinds: ['kill', 'link'],
    seconds: 90,
    seed: 7,
  });
  t.throws(() => parseChaos('kil'), { message: /Did you mean `kill`/ });
  for (const text of ['kill link', 'for 5', 'for 0s', 'for 2h', 'seed x', 'kill for'])
    t.throws(() => parseChaos(text), { message: /Expected kinds/ }, text);
  t.throws(() => draw('partition', 1, nodesOf(1)), { message: /at least two nodes/ });
});

test('a timeline shrinks to the fault, the clients and the time that its failure needs', async (t) => {
  const best: RunCase = { rates: [], faults: draw('', 3), clients: 8, seconds: 30 };
  const fails = ({ faults, clients, seconds }: RunCase) => {
    const stall = faults.find(({ command }) => command.endsWith('6000ms'));
    return clients >= 3 && stall !== undefined && seconds >= stall.atSeconds + 2;
  };
  const state = { best, found: { endSeconds: 30 }, tried: 0 };
  await shrink(state, timelineMoves, 200, async (one) =>
    fails(one) ? { endSeconds: one.seconds } : null,
  );
  t.true(fails(state.best));
  t.deepEqual([state.best.faults.length, state.best.clients], [1, 3]);
  t.true(state.best.seconds <= 2.15, `${state.best.seconds} s`);
});

test('a late failure is first tried without the time and the faults before it', async (t) => {
  const faults = [faultAt(1, { type: 'heal' }), faultAt(25.5, { type: 'kill', names: ['a'] })];
  const state = {
    best: { rates: [], faults, clients: 8, seconds: 30 },
    found: { endSeconds: 26 },
    tried: 0,
  };
  const { value } = shrinkSteps<RunCase, typeof state.found>(state, timelineMoves, 200).next();
  t.like(value, { seconds: 1.25, faults: [{ atSeconds: 0.5, command: 'kill a' }] });
});

test('commands and chaos know each fault by one name', (t) => {
  t.throws(() => parseCommand('crash a'), { message: /^Unknown command `crash`/ });
  t.is(parseEvent('1s pause a', '').fault, undefined);
  t.throws(() => parseChaos('pause'), { message: /^Chaos has no fault "pause"/ });
});

const processes = ['app-1', 'app-2', 'host'];

test('chaos kills and pauses instances, and stops the host only while the cluster has no fault', (t) => {
  const seen = new Set<string>();
  for (let seed = 0; seed < 60; seed++) {
    const active = new Set<unknown>();
    let isHostDown = false;
    for (const event of draw('for 20s', seed, nodesOf(5), { processes })) {
      const { name, words, command, fault, undoes } = event;
      t.deepEqual(parseEvent(`1s ${command}`, 'chaos').fault, fault);
      seen.add(`${name} ${words[0]}`);
      if (words[0]?.startsWith('app-')) continue;
      if (words[0] === 'host') isHostDown = name === 'kill';
      else if (undoes === undefined) active.add(event);
      else active.delete(undoes);
      t.false(isHostDown && active.size > 0, `seed ${seed}: ${command}`);
    }
  }
  for (const one of ['kill app-1', 'freeze app-2', 'kill host', 'kill n0'])
    t.true(seen.has(one), one);
  t.false([...seen].some((one) => one.startsWith('skew')));
});

test('chaos skews the clocks of nodes and instances if it is asked to', (t) => {
  const commands = draw('skew for 20s', 1, nodesOf(5), { processes }).map(({ command }) => command);
  t.true(commands.every((command) => command.startsWith('skew ')));
  t.regex(commands.join('\n'), /^skew app-\d -?\d+ms$/m);
  t.regex(commands.join('\n'), /^skew n\d\S* -?\d+ms$/m);
});
