/**
 * Tests turns, the batches in which nodes process messages. No message is sent before the commit, a
 * failure stops only its own node, and the nodes share the thread fairly.
 */

import test from 'ava';
import {
  type ActorAddress,
  clientAddress,
  nodeAddress,
  type PartitionId,
  type RecordKey,
  type RequestId,
} from '../../../lib/core/base/address.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import { RingletError } from '../../../lib/core/errors.ts';
import {
  coordinatorTimeout,
  type Message,
  MessageKind,
  type Ping,
  ping,
} from '../../../lib/core/protocol/messages.ts';
import type { Actor, Context } from '../../../lib/core/runtime/actor.ts';
import { NodeCell } from '../../../lib/core/runtime/node-cell.ts';
import { TurnRunner } from '../../../lib/core/runtime/turn.ts';
import { FsyncTimer } from '../../../lib/core/store/fsync-timer.ts';
import { createMemoryImage, openMemoryStore } from '../../../lib/core/store/memory-store.ts';
import type { PartitionStore } from '../../../lib/core/store/partition-store.ts';
import { putOfCopy } from '../../helpers/protocol/copies.ts';
import { samples } from '../../helpers/protocol/samples.ts';

const client = clientAddress(0);
const [a, b, c] = [nodeAddress(0), nodeAddress(1), nodeAddress(2)];
const mailboxLimits = { mailboxCountMax: 64, mailboxBytesMax: 1_000_000, controlCountMax: 64 };

type Log = string[];
type Receive = (context: Context, source: ActorAddress, message: Message) => void;

/** An actor whose handlers are given by the test. */
class ScriptedActor implements Actor {
  readonly queueDepth = 0;
  readonly received: Message[] = [];
  private readonly script: Receive;

  constructor(script: Receive) {
    this.script = script;
  }

  start(): void {}

  receive(context: Context, source: ActorAddress, message: Message): void {
    this.received.push(message);
    this.script(context, source, message);
  }

  endTurn(): void {}
}

interface Rig {
  readonly runner: TurnRunner;
  /** Commits, sent messages and failures, in order. */
  readonly log: Log;
  readonly sent: { source: ActorAddress; target: ActorAddress; message: Message }[];
  add(address: ActorAddress, script: Receive, overrides?: Overrides): ScriptedActor;
}

/** Methods of a store to replace. The commit numbers follow from them. */
type Overrides = Omit<Partial<PartitionStore>, 'commitNumber' | 'durableNumber'>;

/** Creates a runner that routes messages between its own nodes, as a worker thread does. */
function createRig(turnCountMax = 64): Rig {
  const log: Log = [];
  const sent: Rig['sent'] = [];
  const runner: TurnRunner = new TurnRunner(
    { turnCountMax, maintainCountMax: 2 },
    {
      route(source, target, message) {
        log.push(`${source} sends`);
        sent.push({ source, target, message });
        runner.deliver(source, target, message, 1, 0);
      },
      deliverRouted: () => {},
      onReleased: () => log.push('released'),
      onCellFailed: (cell, error) => log.push(`${cell.self} failed: ${(error as Error).message}`),
    },
  );
  return {
    runner,
    log,
    sent,
    add(address, script, overrides = {}) {
      const actor = new ScriptedActor(script);
      const store = loggingStore(address, log, overrides);
      const random = new Prng(address);
      runner.add(new NodeCell({ address, actor, store, random, limits: mailboxLimits }));
      return actor;
    },
  };
}

/** Returns an in-memory store that logs commits and discards, with some methods overridden. */
function loggingStore(address: ActorAddress, log: Log, overrides: Overrides): PartitionStore {
  const store = openMemoryStore({ incarnation: 1 });
  const [commit, discard] = [store.commit.bind(store), store.discard.bind(store)];
  const noting: Partial<PartitionStore> = {
    commit() {
      log.push(`${address} commits`);
      return commit();
    },
    discard() {
      log.push(`${address} discards`);
      discard();
    },
  };
  for (const methods of [noting, overrides]) {
    Object.defineProperties(store, Object.getOwnPropertyDescriptors(methods));
  }
  return store;
}

/** Replies to every ping. */
const pong: Receive = (context, source, message) => {
  if (message.kind === MessageKind.Ping)
    context.send(source, { ...samples.PingReply, requestId: message.requestId });
};

const silent: Receive = () => {};

/** A ping with a number, to tell it from others. */
function numbered(id: number): Message {
  return ping({ requestId: id as RequestId, progress: null });
}

/** A request in the data lane. */
function data(id: number): Message {
  return { ...samples.ReplicaGet, requestId: id as RequestId };
}

test('all stores of a thread commit before any message of the turn is sent', (t) => {
  const { runner, log, add } = createRig();
  add(a, pong);
  add(b, pong);
  runner.deliver(client, a, numbered(1), 1, 0);
  runner.deliver(client, b, numbered(2), 1, 0);
  runner.run(0, 0);
  t.deepEqual(log, ['0 commits', '1 commits', '0 sends', '1 sends']);
});

test('a node whose commit throws stops without sending, and the other nodes keep running', (t) => {
  const { runner, log, sent, add } = createRig();
  add(a, pong, {
    commit() {
      throw new Error('broken');
    },
  });
  add(b, pong);
  runner.deliver(client, a, numbered(1), 1, 0);
  runner.deliver(client, b, numbered(2), 1, 0);
  runner.run(0, 0);
  t.deepEqual(log, ['0 discards', '0 failed: broken', '1 commits', '1 sends']);
  t.deepEqual(sent, [
    {
      source: b,
      target: client,
      message: { ...samples.PingReply, requestId: 2 as RequestId },
    },
  ]);
  t.is(runner.get(a), undefined);
  t.false(runner.deliver(client, a, numbered(3), 1, 0));
});

test('a node whose message handler throws stops without sending, and the other nodes keep running', (t) => {
  const { runner, log, sent, add } = createRig();
  add(a, (context, source, message) => {
    pong(context, source, message);
    if (message.kind === MessageKind.ReplicaGet) throw new Error('bug');
  });
  add(b, pong);
  runner.deliver(client, a, numbered(1), 1, 0);
  runner.deliver(client, a, data(2), 1, 0);
  runner.deliver(client, b, numbered(3), 1, 0);
  runner.run(0, 0);
  t.deepEqual(log, ['0 discards', '0 failed: bug', '1 commits', '1 sends']);
  t.is(sent.length, 1);
  t.is(runner.get(a), undefined);
});

test('the writes of a turn are rolled back if its handler throws', (t) => {
  for (const isFailing of [false, true]) {
    const { runner, add } = createRig();
    const image = createMemoryImage();
    const store = openMemoryStore({ incarnation: 1, image });
    const receive = () => {
      store.put(0 as PartitionId, 'k' as RecordKey, new Uint8Array(1));
      if (isFailing) throw new Error('after the put');
    };
    add(a, receive, { commit: () => store.commit(), discard: () => store.discard() });
    runner.deliver(client, a, numbered(1), 1, 0);
    runner.run(0, 0);
    const next = openMemoryStore({ incarnation: 2, image });
    t.is(next.get(0 as PartitionId, 'k' as RecordKey) === null, isFailing);
  }
});

test('if a commit finds the disk full, its writes are rejected with disk-full and no other message is sent', (t) => {
  const { runner, log, sent, add } = createRig();
  const id = (value: number) => value as RequestId;
  const partition = 0 as PartitionId;
  const key = 'k' as RecordKey;
  add(a, (context) => context.send(c, numbered(99)), {
    commit() {
      throw new RingletError('RINGLET_DISK_FULL', 'no room');
    },
  });
  const put = { ...samples.ClientPut, requestId: id(1), partition, key, value: null };
  const messages: [ActorAddress, Message][] = [
    [client, put],
    [b, putOfCopy(2)],
    [b, putOfCopy(0)],
    [b, data(3)],
  ];
  for (const [source, message] of messages) runner.deliver(source, a, message, 1, 0);
  runner.run(0, 0);
  t.deepEqual(sent, [
    {
      source: a,
      target: b,
      message: { ...samples.ReplicaPutReply, requestId: id(2), status: 'disk-full' },
    },
    {
      source: a,
      target: client,
      message: { ...samples.ClientPutReply, requestId: id(1), status: 'disk-full', received: 0 },
    },
  ]);
  t.is(log.at(-2), '0 discards');
  t.is(runner.get(a), undefined);
});

test('a full disk rejects only the writes of the failed commit, not earlier ones', (t) => {
  const { runner, sent, add } = createRig();
  let isFull = false;
  add(a, silent, {
    commit() {
      if (isFull) throw new RingletError('RINGLET_DISK_FULL', 'no room');
      return false;
    },
  });
  const put = (requestId: number) => ({
    ...samples.ClientPut,
    requestId: requestId as RequestId,
    value: null,
  });
  runner.deliver(client, a, put(1), 1, 0);
  runner.run(0, 0);
  isFull = true;
  runner.deliver(client, a, put(2), 1, 0);
  runner.run(1, 1);
  t.deepEqual(
    sent.map(({ message }) => message),
    [{ ...samples.ClientPutReply, requestId: 2 as RequestId, status: 'disk-full', received: 0 }],
  );
});

test('a message to a node on the same thread is processed in a later turn', (t) => {
  const { runner, add } = createRig();
  add(a, (context, _source, message) => {
    if (message.kind === MessageKind.ReplicaGet) context.send(b, numbered(1));
  });
  const receiver = add(b, pong);
  runner.deliver(client, a, data(1), 1, 0);
  runner.run(0, 0);
  t.deepEqual(receiver.received, []);
  t.true(runner.hasWork(0));
  runner.run(0, 0);
  t.deepEqual(receiver.received, [numbered(1)]);
});

test('the message limit of a turn is divided among the nodes, with a minimum for each', (t) => {
  for (const [limit, share] of [
    [120, 40],
    [60, 32],
    [6, 6],
  ] as const) {
    const { runner, add } = createRig(limit);
    const actors = [a, b, c].map((address) => add(address, silent));
    for (let id = 0; id < 60; id++) runner.deliver(client, a, data(id), 1, 0);
    runner.deliver(client, b, data(1), 1, 0);
    runner.deliver(client, c, data(1), 1, 0);
    runner.run(0, 0);
    t.deepEqual(
      actors.map(({ received }) => received.length),
      [share, 1, 1],
    );
    t.is(runner.messageCount, share + 2);
    for (let turn = 0; turn < 9; turn++) runner.run(0, 0);
    t.is(actors[0]!.received.length, 60);
    t.false(runner.hasWork(0));
  }
});

test('no node is starved if a thread has more nodes than its message limit per turn', (t) => {
  const { runner, add } = createRig(1);
  const actors = [a, b, c].map((address) => add(address, silent));
  for (const address of [a, b, c]) runner.deliver(client, address, data(1), 1, 0);
  runner.run(0, 0);
  t.deepEqual(
    actors.map(({ received }) => received.length),
    [1, 1, 1],
  );
});

test('backpressure: a full mailbox rejects requests as overloaded, and drops messages that expect no reply', (t) => {
  const { runner, sent, add } = createRig();
  add(a, silent);
  const put = (id: number) => ({ ...samples.ReplicaPut, requestId: id as RequestId });
  for (let id = 0; id < mailboxLimits.mailboxCountMax; id++) {
    runner.deliver(b, a, put(id), 1, 0);
    runner.deliver(b, a, data(id), 1, 0);
  }
  t.deepEqual(sent, []);
  t.true(runner.deliver(b, a, put(7), 1, 0));
  t.true(runner.deliver(b, a, { ...samples.ReplicaPutReply, requestId: 8 as RequestId }, 1, 0));
  t.deepEqual(sent, [
    {
      source: a,
      target: b,
      message: { ...samples.ReplicaPutReply, requestId: 7 as RequestId, status: 'overloaded' },
    },
  ]);
});

test('a message that has arrived since the turn read the clock adds no negative wait', (t) => {
  const { runner, add } = createRig();
  add(a, silent);
  runner.deliver(client, a, samples.ClientGet, 1, 51);
  runner.run(50, 50);
  t.like(runner.get(a)!.mailbox, { takenCount: 1, waitedMs: 0 });
});

test('load shedding: a request that has queued for half of its timeout is rejected as overloaded', (t) => {
  const { runner, sent, add } = createRig();
  const actor = add(a, silent);
  const get = { ...samples.ClientGet, requestId: 7 as RequestId };
  for (const arrivalMs of [0, 1]) runner.deliver(client, a, get, 1, arrivalMs);
  runner.run(50, 50);
  t.deepEqual(actor.received, [get]);
  t.like(runner.get(a)!.mailbox, { expiredCount: 1, takenCount: 2, waitedMs: 99 });
  t.like(sent[0]!.message, { requestId: 7, status: 'overloaded' });
  t.is(sent.length, 1);
});

test('a paused node processes no messages or timers until it resumes', (t) => {
  const { runner, add } = createRig();
  const actor = add(a, (context, _source, message) => {
    if (message.kind === MessageKind.Ping) context.schedule(5, coordinatorTimeout());
  });
  runner.deliver(client, a, numbered(1), 1, 0);
  runner.run(0, 0);
  const cell = runner.get(a)!;
  cell.state = 'paused';
  runner.deliver(client, a, numbered(2), 1, 0);
  t.false(runner.hasWork(100));
  t.is(runner.dueMs, Number.POSITIVE_INFINITY);
  runner.run(100, 100);
  t.is(actor.received.length, 1);
  cell.state = 'running';
  t.true(runner.hasWork(100));
  runner.run(100, 100);
  t.deepEqual(actor.received.slice(1), [coordinatorTimeout(), numbered(2)]);
});

test('an actor in the waiting state processes only control messages, and leaves the others queued', (t) => {
  const { runner, add } = createRig();
  const actor = add(a, () => {});
  runner.run(0, 0);
  runner.get(a)!.isWaiting = true;
  for (const message of [data(1), numbered(2)]) runner.deliver(b, a, message, 1, 0);
  t.true(runner.hasWork(0));
  runner.run(0, 0);
  t.deepEqual(actor.received, [numbered(2)]);
  t.false(runner.hasWork(0));
  runner.get(a)!.isWaiting = false;
  t.true(runner.hasWork(0));
  runner.run(0, 0);
  t.deepEqual(actor.received, [numbered(2), data(1)]);
});

test('a timer without delay fires in the next turn, not in the one that set it', (t) => {
  const { runner, add } = createRig();
  const actor = add(a, (context) => context.schedule(0, coordinatorTimeout()));
  runner.deliver(client, a, numbered(1), 1, 0);
  runner.run(0, 0);
  t.is(actor.received.length, 1);
  t.true(runner.hasWork(0));
  runner.run(0, 0);
  t.is(actor.received.length, 2);
});

test('the clock is constant during a turn, and each node has its own wall clock skew', (t) => {
  const { runner, add } = createRig();
  const times: [number, number][] = [];
  for (const address of [a, b]) add(address, ({ nowMs, wallMs }) => times.push([nowMs, wallMs]));
  runner.get(b)!.wallSkewMs = -50;
  for (const address of [a, a, b]) runner.deliver(client, address, numbered(1), 1, 0);
  runner.run(7, 1_000);
  t.deepEqual(times, [
    [7, 1_000],
    [7, 1_000],
    [7, 950],
  ]);
});

test('a node starts once, before its first message', (t) => {
  const { runner, add } = createRig();
  const order: string[] = [];
  const actor = add(a, () => order.push('message'));
  actor.start = () => order.push('start');
  runner.deliver(client, a, numbered(1), 1, 0);
  runner.run(0, 0);
  runner.deliver(client, a, numbered(2), 1, 0);
  runner.run(1, 1);
  t.deepEqual(order, ['start', 'message', 'message']);
});

test('store maintenance runs in batches until it is done', (t) => {
  const { runner, add } = createRig();
  let rest = 5;
  const slices: number[] = [];
  add(a, silent, {
    maintain(countMax) {
      slices.push(countMax);
      rest = Math.max(0, rest - countMax);
      return rest > 0;
    },
  });
  runner.run(0, 0);
  while (runner.background.run(0, 0, () => 0) === 0);
  t.deepEqual(slices, [2, 2, 2]);
});

test('background work that throws stops its node', (t) => {
  const { runner, log, add } = createRig();
  add(a, silent, {
    maintain() {
      throw new Error('disk');
    },
  });
  runner.run(0, 0);
  t.is(
    runner.background.run(0, 0, () => 0),
    Number.POSITIVE_INFINITY,
  );
  t.deepEqual(log.slice(1), ['0 discards', '0 failed: disk']);
});

const replyTo = ({ requestId }: Ping): Message => ({ ...samples.PingReply, requestId });

/** Returns whether the turn's messages have been sent. */
const isSent = (rig: Rig) => rig.sent.some(({ message }) => message.kind !== MessageKind.NodeDelay);

/**
 * Adds a node that stores a record for each ping and responds. The test controls when its fsyncs
 * complete.
 * @param answerTo Creates the response, which is a ping reply by default.
 */
function addLaggingNode(rig: Rig, address: ActorAddress, answerTo = replyTo) {
  let durableNumber = 0;
  let store: PartitionStore | null = null;
  const partition = 0 as PartitionId;
  rig.add(address, (context, source, message) => {
    if (message.kind !== MessageKind.Ping) return;
    if (message.requestId !== 0) {
      const key = `k${message.requestId}` as RecordKey;
      store?.put(partition, key, new Uint8Array(1));
    }
    context.send(source, answerTo(message));
  });
  const cell = rig.runner.get(address)!;
  store = cell.store;
  Object.defineProperty(store, 'durableNumber', { get: () => durableNumber });
  const fsyncTimer = new FsyncTimer();
  Object.assign(store, { fsyncTimer, requestSync: () => fsyncTimer.start() });
  return {
    cell,
    endSync(commitNumber: number) {
      durableNumber = commitNumber;
      fsyncTimer.end();
      cell.store.onDurable?.(null);
    },
    failSync: () => cell.store.onDurable?.(new Error('the disk is gone')),
  };
}

test('group commit: replies wait for their fsync, and messages that arrive during it form one batch', (t) => {
  const rig = createRig();
  const [asker, target] = [nodeAddress(0), nodeAddress(1)];
  const node = addLaggingNode(rig, target);
  const repliesTo = (...ids: number[]) =>
    ids.map((id) => ({ ...samples.PingReply, requestId: id as RequestId }));
  rig.runner.deliver(asker, target, numbered(1), 1, 0);
  rig.runner.run(1, 1);
  for (const id of [2, 3]) rig.runner.deliver(asker, target, numbered(id), 1, 0);
  t.false(rig.runner.hasWork(1), 'nothing to do until the sync ends');
  rig.runner.run(2, 2);
  t.is(node.cell.store.commitNumber, 1);
  t.false(isSent(rig));

  node.endSync(1);
  t.deepEqual(
    rig.sent.splice(0).map(({ message }) => message),
    repliesTo(1),
  );
  t.true(rig.runner.hasWork(2));
  rig.runner.run(3, 3);
  t.is(node.cell.store.commitNumber, 2, 'the queued messages are committed as one batch');
  t.false(isSent(rig));
  node.endSync(2);
  t.deepEqual(
    rig.sent.map(({ message }) => message),
    repliesTo(2, 3),
  );
});

test('deferred acknowledgments wait for an fsync without blocking the next turn', (t) => {
  const rig = createRig();
  const [asker, target] = [nodeAddress(0), nodeAddress(1)];
  const requestId = 1 as RequestId;
  const late = { ...samples.ReplicaPutReply, requestId, answer: 'late' } as const;
  const node = addLaggingNode(rig, target, () => late);
  let askedCount = 0;
  node.cell.store.requestSync = () => {
    askedCount++;
  };
  rig.runner.deliver(asker, target, numbered(1), 1, 0);
  rig.runner.run(100, 0);
  t.false(rig.runner.isAwaitingFsync);
  rig.runner.deliver(asker, target, numbered(2), 1, 0);
  rig.runner.run(102, 0);
  t.is(node.cell.store.commitNumber, 2);
  t.false(isSent(rig));

  // Nothing else needs an fsync, so it starts when the first commit has waited long enough.
  t.is(rig.runner.dueMs, 105);
  t.false(rig.runner.hasWork(104));
  rig.runner.run(104, 0);
  t.is(askedCount, 0);
  t.true(rig.runner.hasWork(105));
  rig.runner.run(105, 0);
  t.is(askedCount, 1);
  rig.log.length = 0;
  node.endSync(1);
  t.is(rig.sent.length, 1, 'the other commit is not synced yet');
  t.true(rig.log.includes('released'), 'the released replies are flushed');
  node.endSync(2);
  t.is(rig.sent.length, 2);
  t.is(rig.runner.dueMs, Number.POSITIVE_INFINITY);
});

test('deferred acknowledgments to a client share one fsync for 50 ms, unless a node also waits for one', (t) => {
  const rig = createRig();
  const [client, peer, target] = [clientAddress(0), nodeAddress(0), nodeAddress(1)];
  const late = { ...samples.ReplicaPutReply, answer: 'late' } as const;
  const node = addLaggingNode(rig, target, () => late);
  let fsyncCount = 0;
  node.cell.store.requestSync = () => {
    fsyncCount++;
  };
  const write = (source: ActorAddress, nowMs: number) => {
    rig.runner.deliver(source, target, numbered(nowMs), 1, nowMs);
    rig.runner.run(nowMs, 0);
  };
  for (let nowMs = 100; nowMs < 150; nowMs += 5) write(client, nowMs);
  t.is(fsyncCount, 0);
  t.is(rig.runner.dueMs, 150);
  rig.runner.run(150, 0);
  t.is(fsyncCount, 1);
  t.false(isSent(rig), 'no acknowledgment is sent before the fsync completes');
  node.endSync(10);
  t.is(rig.sent.length, 10);

  write(client, 200);
  write(peer, 210);
  t.is(rig.runner.dueMs, 215);
});

test('a deferred acknowledgment is sent after the first fsync that another reply requires', (t) => {
  const rig = createRig();
  const [asker, target] = [nodeAddress(0), nodeAddress(1)];
  const late = { ...samples.ReplicaPutReply, answer: 'late' } as const;
  let answer: Message = late;
  const node = addLaggingNode(rig, target, () => answer);
  rig.runner.deliver(asker, target, numbered(1), 1, 0);
  rig.runner.run(1, 0);
  answer = samples.PingReply;
  rig.runner.deliver(asker, target, numbered(2), 1, 0);
  rig.runner.run(2, 0);
  t.true(rig.runner.isAwaitingFsync);
  t.false(isSent(rig));
  node.endSync(2);
  t.deepEqual(
    rig.sent.map(({ message }) => message.kind),
    [MessageKind.ReplicaPutReply, MessageKind.PingReply],
  );
});

test("replies produced before a turn's first write do not wait for its fsync", (t) => {
  const rig = createRig();
  const [asker, target] = [nodeAddress(0), nodeAddress(1)];
  const node = addLaggingNode(rig, target);
  const sent = () =>
    rig.sent
      .splice(0)
      .map(({ message }) => (message.kind === MessageKind.PingReply ? message.requestId : null));
  // Ping 0 stores nothing.
  for (const id of [0, 1, 0]) rig.runner.deliver(asker, target, numbered(id), 1, 0);
  rig.runner.run(1, 1);
  t.deepEqual(sent(), [0]);
  node.endSync(1);
  t.deepEqual(sent(), [1, 0]);
});

test('a node without a pending fsync replies immediately, but the next turn waits for all fsyncs', (t) => {
  const rig = createRig();
  const asker = nodeAddress(0);
  const [slow, quick] = [nodeAddress(1), nodeAddress(2)];
  const node = addLaggingNode(rig, slow);
  rig.add(quick, pong);
  const deliver = () => {
    for (const target of [slow, quick]) rig.runner.deliver(asker, target, numbered(1), 1, 0);
  };
  const sources = () => rig.sent.splice(0).map(({ source }) => source);
  deliver();
  rig.runner.run(1, 1);
  t.deepEqual(sources(), [quick]);
  deliver();
  rig.runner.run(2, 2);
  t.deepEqual(sources(), [], 'the next turn waits for the slow fsync');
  node.endSync(1);
  t.true(rig.log.includes('released'));
  rig.runner.run(3, 3);
  t.deepEqual(sources(), [slow, quick]);
});

test('a thread stops waiting for a node that is killed, is paused or fails during its fsync', (t) => {
  for (const stop of ['kill', 'pause', 'fail'] as const) {
    const rig = createRig();
    const [slow, quick] = [nodeAddress(1), nodeAddress(2)];
    const node = addLaggingNode(rig, slow);
    rig.add(quick, pong);
    rig.runner.deliver(nodeAddress(0), slow, numbered(1), 1, 0);
    rig.runner.run(1, 1);
    rig.runner.deliver(nodeAddress(0), quick, numbered(2), 1, 0);
    if (stop === 'kill') rig.runner.remove(slow);
    if (stop === 'pause') rig.runner.pause(slow);
    if (stop === 'fail') node.failSync();
    t.true(rig.log.includes('released'), 'the thread is woken to process its queued messages');
    t.true(rig.runner.hasWork(1), stop);
    rig.runner.run(2, 2);
    t.deepEqual(
      rig.sent.map(({ source }) => source),
      [quick],
      stop,
    );
  }
});

test("a reply that may expose a commit waits for that commit's fsync", (t) => {
  const rig = createRig();
  const [asker, target] = [nodeAddress(0), nodeAddress(1)];
  const node = addLaggingNode(rig, target);
  node.cell.store.put(0 as PartitionId, 'k' as RecordKey, new Uint8Array(1));
  rig.runner.run(1, 1);
  rig.runner.deliver(asker, target, numbered(0), 1, 0);
  rig.runner.run(2, 2);
  t.false(isSent(rig), 'the data that was read may not be durable yet');
  node.endSync(1);
  t.is(rig.sent.length, 1);
});

test('a failed fsync stops the node and discards its pending messages', (t) => {
  const rig = createRig();
  const target = nodeAddress(1);
  const node = addLaggingNode(rig, target);
  rig.runner.deliver(nodeAddress(0), target, numbered(1), 1, 0);
  rig.runner.run(1, 1);
  node.failSync();
  node.endSync(1);
  t.false(isSent(rig));
  t.is(node.cell.state, 'stopped');
  t.true(rig.log.includes(`${target} failed: the disk is gone`));
});

test('a paused node sends nothing when its fsync completes', (t) => {
  const rig = createRig();
  const target = nodeAddress(1);
  const node = addLaggingNode(rig, target);
  rig.runner.deliver(nodeAddress(0), target, numbered(1), 1, 0);
  rig.runner.run(1, 1);
  rig.runner.pause(target);
  node.endSync(1);
  t.false(isSent(rig));
  rig.runner.resume(target);
  rig.runner.run(2, 2);
  t.is(rig.sent.length, 1);
});

test('a killed node sends nothing when its fsync completes', (t) => {
  const rig = createRig();
  const target = nodeAddress(1);
  const node = addLaggingNode(rig, target);
  rig.runner.deliver(nodeAddress(0), target, numbered(1), 1, 0);
  rig.runner.run(1, 1);
  rig.runner.remove(target);
  node.endSync(1);
  t.false(isSent(rig));
});

/** Creates a node whose fsync is in flight since time 0, and a second node on the same thread. */
function createStalledThread() {
  const rig = createRig();
  const slow = addLaggingNode(rig, a);
  const other = rig.add(b, silent);
  rig.runner.deliver(client, a, numbered(1), 1, 0);
  rig.runner.run(0, 0);
  const runWith = (target: ActorAddress, message: Message, nowMs: number) => {
    rig.runner.deliver(client, target, message, 1, nowMs);
    rig.runner.run(nowMs, 0);
  };
  return { rig, slow, other, runWith };
}

test("a node waits at most 2 ms for another node's fsync, and not at all for a slow disk", (t) => {
  const { rig, other, runWith } = createStalledThread();
  runWith(b, numbered(1), 1);
  t.is(other.received.length, 0);
  t.is(rig.runner.dueMs, 2);
  rig.runner.run(2, 0);
  t.is(other.received.length, 1);
  for (const nowMs of [20, 20.1]) runWith(b, numbered(1), nowMs);
  t.is(other.received.length, 3);
  t.false(isSent(rig));
});

test('a read is processed immediately while another node on its thread waits for an fsync', (t) => {
  const { rig, other, runWith } = createStalledThread();
  runWith(b, samples.ClientGet, 0.1);
  t.is(other.received.length, 1);
  t.is(rig.runner.concurrentReadMs, 0.1);
});

test('backpressure: a node with a hung disk stops taking messages', (t) => {
  const { rig, slow, runWith } = createStalledThread();
  for (let nowMs = 20; nowMs < 1100; nowMs++) runWith(a, numbered(1), nowMs);
  t.is(slow.cell.outboxMessages.length, 1024);
  t.false(rig.runner.hasWork(1100));
  slow.endSync(1024);
  t.true(rig.runner.hasWork(1100));
});

test("a node's timers are suspended while its own fsync is stuck", (t) => {
  const { rig, slow } = createStalledThread();
  slow.cell.schedule(500, numbered(0));
  rig.runner.run(rig.runner.dueMs, 0);
  rig.runner.run(500, 0);
  t.is(slow.cell.timers.dueMs, 500);
  t.is(rig.runner.dueMs, Number.POSITIVE_INFINITY);
  slow.endSync(1);
  t.true(rig.runner.hasWork(500));
});

// ------------------------------------------------------------------------------------ Idle nodes

/** Adds 100 nodes, and returns a function that runs turns at a time until the thread is idle. */
function withIdleNodes({ runner, add }: Rig): (nowMs: number) => void {
  for (let index = 0; index < 100; index++) add(nodeAddress(10 + index), pong);
  return (nowMs) => {
    for (let turn = 0; turn < 3; turn++) {
      runner.run(nowMs, 0);
      runner.background.run(nowMs, 0, () => 0);
    }
  };
}

test('a turn visits only the nodes that have work', (t) => {
  const rig = createRig();
  const settle = withIdleNodes(rig);
  settle(0);
  rig.runner.deliver(client, nodeAddress(50), numbered(1), 1, 0);
  t.is(rig.runner.awake.length, 1);
  settle(1);
  t.is(rig.sent.length, 1);
});

test('a sleeping node wakes for its timer, unless it was removed', (t) => {
  const rig = createRig();
  const settle = withIdleNodes(rig);
  const fired: ActorAddress[] = [];
  for (const node of [a, b]) {
    rig.add(node, (context, source, message) => {
      if (source === client) context.schedule(40, message);
      else fired.push(node);
    });
    rig.runner.deliver(client, node, numbered(1), 1, 0);
  }
  settle(0);
  t.deepEqual([rig.runner.awake.length, rig.runner.dueMs], [0, 40]);
  rig.runner.remove(b);
  t.deepEqual([rig.runner.hasWork(39), rig.runner.hasWork(40)], [false, true]);
  settle(40);
  t.deepEqual(fired, [a]);
});

test('a sleeping node wakes when its store has background work', (t) => {
  const rig = createRig();
  const settle = withIdleNodes(rig);
  let onWork = (): void => {};
  rig.add(a, silent, {
    workInBackground: (listener) => {
      onWork = listener;
    },
    maintain: () => {
      rig.log.push('maintains');
      return false;
    },
  });
  settle(0);
  rig.log.length = 0;
  onWork();
  settle(1);
  t.true(rig.log.includes('maintains'));
});

test('a message does not wait for the timers of all other nodes', (t) => {
  const { runner, add, sent } = createRig();
  let firedCount = 0;
  for (let index = 1; index <= 100; index++) {
    add(nodeAddress(index), (context, source, message) => {
      if (source === client) context.schedule(40, message);
      else firedCount++;
    });
    runner.deliver(client, nodeAddress(index), numbered(1), 1, 0);
  }
  add(a, pong);
  runner.run(0, 0);
  runner.background.run(0, 0, () => 0);
  runner.deliver(client, a, numbered(2), 1, 40);
  runner.run(40, 0);
  t.true(sent.length === 1 && firedCount < 50);
  while (runner.hasWork(40)) runner.run(40, 0);
  t.is(firedCount, 100);
});
