/** Tests the format and filtering of traces, and that tracing does not change a run. */
import test from 'ava';
import {
  bucketPrefix,
  clientAddress,
  nodeAddress,
  type PartitionId,
  type RecordKey,
  type RequestId,
  recordKey,
} from '../../../lib/core/base/address.ts';
import { encodeVersionSet, NO_EXPIRY } from '../../../lib/core/clock/version-set.ts';
import type { ActorId } from '../../../lib/core/clock/version-vector.ts';
import {
  type Message,
  MessageKind,
  memberStatus,
  ping,
  syncRootsReply,
} from '../../../lib/core/protocol/messages.ts';
import { createTraceFilter, MessageTrace } from '../../../lib/simulator/model-host/world/trace.ts';
import { World } from '../../../lib/simulator/model-host/world/world.ts';
import { settingsOf } from '../../helpers/cluster/request-settings.ts';

const a = nodeAddress(0);
const b = nodeAddress(1);
const partition = 5 as PartitionId;
const key = recordKey(bucketPrefix('carts'), 'k1');

/** The lines that a trace writes during `use`, without step and time. */
function linesOf(use: (trace: MessageTrace) => void, filter = ''): string[] {
  const lines: string[] = [];
  const write = (line: string) => lines.push(line.slice(22));
  use(new MessageTrace({ write, filter: createTraceFilter(filter) }));
  return lines;
}

test('a trace line shows the step, the virtual time and the event', (t) => {
  const lines: string[] = [];
  const trace = new MessageTrace({ write: (line) => lines.push(line) });
  trace.log('before the world tells the time');
  trace.follow({ stepCount: 1234, nowMs: 56.78901 });
  trace.log('crash a');
  t.deepEqual(lines, [
    '      0        0.000  before the world tells the time',
    '   1234       56.789  crash a',
  ]);
});

const encoded = new Uint8Array();
const place = { partition, key, previous: null };
const tombstone = { actor: 1 as ActorId, counter: 1, value: null, expiresMs: NO_EXPIRY };
const record = encodeVersionSet({
  lastWriterWins: false,
  replicationFactor: 3,
  vector: [{ actor: tombstone.actor, counter: 1 }],
  siblings: [tombstone],
});

/** A message as it is shown to a trace. */
function envelope(message: Message) {
  return { source: clientAddress(0), target: b, message, timeMs: 1, step: 1, encoded };
}

test('a trace formats message deliveries, link faults, commits and node lifecycle events', (t) => {
  const lines = linesOf(({ observer }) => {
    observer.onMessage?.(envelope(memberStatus({ member: a, status: 'up' })));
    const link = { timeMs: 1, source: a, target: b, kind: MessageKind.ReplicaPut };
    observer.onVerdict?.({ ...link, verdict: { type: 'deliver' } });
    observer.onVerdict?.({ ...link, verdict: { type: 'delay', delayMs: 1.5 } });
    observer.onVerdict?.({ ...link, verdict: { type: 'drop', reason: 'loss' } });
    observer.onVerdict?.({ ...link, verdict: { type: 'duplicate' } });
    observer.onVerdict?.({ ...link, verdict: { type: 'hold' } });
    observer.onTurn?.(2);
    // A hint consists of its target count, its targets and the record.
    const hint = Uint8Array.of(1, 1, ...record);
    observer.onCommitted?.(a, [
      { ...place, space: 'records', record: new Uint8Array([255]) },
      { ...place, space: 'hints', record: hint },
      { ...place, space: 'records', record: null },
      { ...place, space: 'hints', record: null },
    ]);
    observer.onNode?.({ type: 'started', node: a, report: { status: 'opened', detail: '' } });
    observer.onNode?.({ type: 'started', node: a, report: { status: 'recovered', detail: 'x' } });
    observer.onNode?.({ type: 'stopped', node: b, reason: 'crash', isFailure: false });
    observer.onNode?.({ type: 'refused', node: b, error: new Error('another node') });
  });
  t.deepEqual(lines, [
    'client0 > b  MemberStatus a up',
    'a > b  ReplicaPut delayed by 1.500 ms',
    'a > b  ReplicaPut dropped: loss',
    'a > b  ReplicaPut duplicated',
    'a > b  ReplicaPut held',
    'thread 2  turn',
    'a  committed p5 carts/k1 {malformed, 1 bytes}',
    'a  committed hint p5 carts/k1 {a.01:1=tombstone | [a.01:1]}',
    'a  removed p5 carts/k1',
    'a  removed hint p5 carts/k1',
    'a  started, store opened',
    'a  started, store recovered: x',
    'b  stopped: crash',
    'b  not started: another node',
  ]);
});

test('a trace omits routine events such as pings, unless the filter selects them', (t) => {
  const equal = { state: 'equal', hasCorruptData: false, loss: null, epoch: 0 } as const;
  const different = { state: 'different', hasCorruptData: false, loss: null, epoch: 0 } as const;
  const use = ({ observer }: MessageTrace) => {
    observer.onMessage?.(envelope(ping({ requestId: 7 as RequestId, progress: null })));
    const link = { timeMs: 1, source: a, target: b, kind: MessageKind.Ping };
    observer.onVerdict?.({ ...link, verdict: { type: 'hold' } });
    observer.onMessage?.(
      envelope(syncRootsReply({ requestId: 8 as RequestId, states: [equal, equal] })),
    );
    observer.onMessage?.(
      envelope(syncRootsReply({ requestId: 9 as RequestId, states: [equal, different] })),
    );
    const note = { ...place, key: 'epoch' as RecordKey };
    observer.onCommitted?.(a, [{ ...note, space: 'notes', record: new Uint8Array([1]) }]);
    observer.onTurn?.(0);
  };
  t.deepEqual(linesOf(use), ['client0 > b  SyncRootsReply #9 equal different']);
  t.deepEqual(linesOf(use, 'ping'), ['client0 > b  Ping #7', 'a > b  Ping held']);
  t.deepEqual(linesOf(use, 'client0'), ['client0 > b  SyncRootsReply #9 equal different']);
  t.deepEqual(linesOf(use, 'noted'), ['a  noted p5 epoch']);
  t.deepEqual(linesOf(use, 'turn'), ['thread 0  turn']);
  t.is(linesOf(use, 'syncroots').length, 2);
});

test("a trace shows a thread's turn only if another event of that step is shown", (t) => {
  const lines: string[] = [];
  const trace = new MessageTrace({ write: (line) => lines.push(line.trim()) });
  const turn = (step: number, note: string | null) => {
    trace.follow({ stepCount: step, nowMs: 1 });
    trace.observer.onTurn?.(step);
    if (note !== null) trace.log(note);
  };
  turn(1, null);
  turn(2, 'two');
  turn(3, null);
  trace.follow({ stepCount: 4, nowMs: 1 });
  trace.log('four');
  t.deepEqual(
    lines.map((line) => line.replace(/^(\d+) +1\.000 {2}/, '$1 ')),
    ['2 thread 2  turn', '2 two', '4 four'],
  );
});

test('a trace filter keeps lines that contain any of its terms, ignoring case', (t) => {
  const notes = ['crash a', 'a > b  Ping #1', 'heal', 'carts/k17'];
  const kept = (filter: string) =>
    linesOf((trace) => {
      for (const note of notes) trace.log(note);
    }, filter);
  t.deepEqual(kept(''), notes);
  t.deepEqual(kept(' , '), notes);
  t.deepEqual(kept('ping'), ['a > b  Ping #1']);
  t.deepEqual(kept('K17, Crash'), ['crash a', 'carts/k17']);
  t.deepEqual(kept('nothing'), []);
});

/** Runs a small world with faulty links, with or without a trace. */
function runWorld(trace: MessageTrace | null) {
  const world = new World({
    seed: 11,
    nodes: 3,
    threads: 2,
    partitions: 8,
    ...(trace === null ? {} : { observer: trace.observer }),
  });
  trace?.follow(world);
  world.applyNetwork({ type: 'set-default', settings: { loss: 0.2, jitterMs: 3 } });
  const [client] = world.clients;
  const settings = { ...settingsOf({ n: 3, r: 2, w: 2 }), timeoutMs: 500 };
  for (let count = 0; count < 20; count++) {
    world.at(count * 10, () => {
      const value = new Uint8Array([count]);
      const write = { value, context: [], preferred: null, lastWriterWins: false };
      client!.startPut(partition, key, write, settings, ignore, ignore);
    });
  }
  world.at(100, () => world.crash(a));
  world.runUntil(1000);
  return world.fingerprint;
}

function ignore(): void {}

test('a trace does not change the run, and equal runs have equal traces', (t) => {
  const traced = () => {
    const fingerprints: string[] = [];
    const lines = linesOf((trace) => fingerprints.push(runWorld(trace)));
    return { fingerprint: fingerprints[0], lines };
  };
  const first = traced();
  t.is(first.fingerprint, runWorld(null));
  t.deepEqual(traced(), first);
  for (const text of [
    'client0 > ',
    'ReplicaPut ',
    'dropped: loss',
    'delayed by',
    'a  stopped: crash',
  ]) {
    t.true(
      first.lines.some((line) => line.includes(text)),
      text,
    );
  }
});
