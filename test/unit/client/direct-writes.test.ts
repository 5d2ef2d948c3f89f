/**
 * The client's side of direct writes: when it acknowledges a write, what it resends, and when it
 * falls back to a coordinator. The test plays the nodes.
 */
import test from 'ava';
import { nodeDelay } from '../../../lib/core/protocol/messages.ts';
import { a, b, c } from '../../helpers/cluster/on-disks.ts';
import { DirectWriteClient } from '../../helpers/protocol/direct-write-client.ts';

/** Returns a client that has sent the write `k` to all three nodes. */
function withWriteInFlight(options?: Parameters<DirectWriteClient['write']>[1]) {
  const direct = new DirectWriteClient();
  const record = direct.write('k', options);
  direct.runRounds();
  return { direct, record };
}

// ------------------------------------------------------------------------------------- Quorums

test('a write is acknowledged after W replies, and counts once in the metrics', (t) => {
  const { direct } = withWriteInFlight();
  direct.reply(a);
  t.false(direct.outcomes.has('k'));
  direct.reply(b);
  t.is(direct.outcomes.get('k'), 'stored');
  direct.reply(c);
  t.deepEqual(direct.counted, ['put succeeded']);
  t.deepEqual(direct.relayed, []);
  t.is(direct.client.pendingCount, 0);
});

test('direct writes from one event loop iteration are batched into one message per node', (t) => {
  const direct = new DirectWriteClient();
  for (const key of ['x', 'y', 'z']) direct.write(key);
  direct.runRounds();
  t.is(direct.inFlight.length, 3);
  for (const node of [a, b, c]) t.deepEqual(direct.keysTo(node), ['x', 'y', 'z']);
});

test('in a multi-disk cluster, a direct write is acknowledged only after it reaches a second disk', (t) => {
  const direct = new DirectWriteClient({ disks: 'xxy' });
  direct.write('k');
  direct.runRounds();
  direct.reply(a);
  direct.reply(b);
  t.false(direct.outcomes.has('k'));
  direct.reply(c);
  t.is(direct.outcomes.get('k'), 'stored');
});

test('the only replica on the second disk does not defer its fsync', (t) => {
  const direct = new DirectWriteClient({ disks: 'xxy' });
  direct.write('k');
  direct.runRounds();
  t.deepEqual(direct.deferring, [b]);
});

test('a direct write falls back to a coordinator if the second disk rejects it', (t) => {
  const direct = new DirectWriteClient({ disks: 'xxy' });
  direct.write('k');
  direct.runRounds();
  direct.reply(c, 'disk-full');
  direct.replyToAll();
  t.false(direct.outcomes.has('k'));
  t.is(direct.relayed.length, 1);
});

// ------------------------------------------------------------------ Falling back to a coordinator

for (const status of ['moved', 'overloaded', 'disk-full', 'superseded'] as const) {
  test(`a direct write falls back to a coordinator if two replicas reply "${status}"`, (t) => {
    const { direct, record } = withWriteInFlight();
    direct.reply(a, status);
    direct.reply(b, status);
    direct.reply(c);
    t.false(direct.outcomes.has('k'));
    t.deepEqual(
      direct.relayed.map(({ message }) => message.made?.record),
      [record],
    );
  });
}

test('a direct write falls back to a coordinator before its timeout if two replicas do not reply', (t) => {
  const { direct } = withWriteInFlight({ timeoutMs: 10_000 });
  direct.reply(c);
  direct.advance(5000);
  t.is(direct.relayed[0]?.node, c);
});

test('a large record is written through a coordinator instead of directly to the replicas', (t) => {
  const { direct } = withWriteInFlight({ valueBytes: 1_000_000 });
  t.deepEqual([direct.inFlight.length, direct.relayed.length], [0, 1]);
});

test('a write with the `coordinator` option goes to that node', (t) => {
  const { direct } = withWriteInFlight({ coordinatorId: 'n2' });
  t.deepEqual(direct.inFlight, []);
  t.is(direct.relayed[0]?.node, c);
});

test('a write goes to the live majority while a replica node is down, and requests a repair', (t) => {
  const direct = new DirectWriteClient();
  direct.client.onMemberStatus(c, 'down');
  direct.write('k');
  direct.runRounds();
  t.deepEqual([direct.keysTo(a), direct.keysTo(b), direct.keysTo(c)], [['k'], ['k'], []]);
  direct.reply(a);
  t.false(direct.outcomes.has('k'));
  direct.reply(b);
  t.is(direct.outcomes.get('k'), 'stored');
  // A shutdown drains the writes, and must not leave the repair to a later sweep.
  direct.client.drainWrites(() => {});
  t.deepEqual(direct.repairers, [a]);
});

test('a quorum does not wait for a node that has just restarted', (t) => {
  const direct = new DirectWriteClient();
  direct.client.onMemberStatus(a, 'down');
  direct.client.onMemberStatus(a, 'up');
  direct.write('k');
  direct.runRounds();
  t.deepEqual([direct.inFlight.length, direct.deferring], [3, []]);
});

test('with several disks, a write goes to a coordinator while a replica node is down', (t) => {
  const direct = new DirectWriteClient({ disks: 'xxy' });
  direct.client.onMemberStatus(c, 'down');
  direct.write('k');
  direct.runRounds();
  t.deepEqual([direct.inFlight.length, direct.relayed.length], [0, 1]);
});

test('a write whose nodes stop while it is in flight fails with an indefinite error', (t) => {
  const { direct } = withWriteInFlight();
  for (const node of [a, b, c]) direct.client.onMemberStatus(node, 'down');
  t.is(direct.outcomes.get('k'), 'RINGLET_NODE_STOPPED indefinite');
});

test('a write whose nodes stop before it is sent fails with a definite error, and is never sent', (t) => {
  const direct = new DirectWriteClient();
  direct.write('k');
  for (const node of [a, b, c]) direct.client.onMemberStatus(node, 'down');
  direct.advance(100);
  t.is(direct.outcomes.get('k'), 'RINGLET_UNAVAILABLE definite');
  t.deepEqual(direct.inFlight, []);
});

test('an unsent write waits for nodes that are restarting', (t) => {
  const direct = new DirectWriteClient();
  direct.write('k');
  for (const node of [a, b, c]) direct.client.onMemberStatus(node, 'returning');
  direct.advance(100);
  t.false(direct.outcomes.has('k'));
  for (const node of [a, b, c]) direct.client.onMemberStatus(node, 'up');
  direct.advance(100);
  t.is(direct.relayed.length, 1);
});

test('an unsent write fails at its timeout if its nodes are still restarting', (t) => {
  const direct = new DirectWriteClient();
  direct.write('k', { timeoutMs: 200 });
  for (const node of [a, b, c]) direct.client.onMemberStatus(node, 'returning');
  direct.advance(200);
  t.is(direct.outcomes.get('k'), 'RINGLET_UNAVAILABLE definite');
});

test('a write is retried if the send buffer is full', (t) => {
  const direct = new DirectWriteClient();
  direct.isLinkFull = true;
  direct.write('k');
  direct.runRounds();
  direct.isLinkFull = false;
  direct.advance(20);
  t.false(direct.outcomes.has('k'));
  t.is(direct.relayed.length, 1);
});

// ------------------------------------------------------------- Timeouts, aborts and backpressure

test("a write fails at the caller's timeout, and counts as failed", (t) => {
  const { direct } = withWriteInFlight({ timeoutMs: 50 });
  direct.reply(a);
  direct.advance(49);
  t.false(direct.outcomes.has('k'));
  direct.advance(1);
  t.is(direct.outcomes.get('k'), 'RINGLET_TIMEOUT indefinite');
  direct.replyToAll();
  t.deepEqual(direct.counted, ['put failed']);
  t.is(direct.outcomes.get('k'), 'RINGLET_TIMEOUT indefinite');
});

test('falling back to a coordinator does not extend the timeout', (t) => {
  const { direct } = withWriteInFlight({ timeoutMs: 50 });
  direct.advance(40);
  for (const node of [a, b, c]) direct.reply(node, 'moved');
  t.true(direct.relayed[0]!.message.timeoutMs <= 10);
  direct.advance(10);
  t.regex(direct.outcomes.get('k')!, /^RINGLET_TIMEOUT/);
});

test('an abort fails a write in flight immediately, and no coordinator gets it later', (t) => {
  const aborter = new AbortController();
  const { direct } = withWriteInFlight({ signal: aborter.signal });
  t.is(direct.inFlight.length, 3);
  aborter.abort();
  t.is(direct.outcomes.get('k'), 'RINGLET_ABORTED indefinite');
  for (const node of [a, b, c]) direct.reply(node, 'moved');
  t.deepEqual(direct.relayed, []);
});

test('a write that is already aborted is not sent', (t) => {
  const { direct } = withWriteInFlight({ signal: AbortSignal.abort() });
  t.is(direct.outcomes.get('k'), 'RINGLET_ABORTED definite');
  t.deepEqual(direct.inFlight, []);
});

test('backpressure: the send window limits the writes in flight, and the rest follow in order', (t) => {
  const direct = new DirectWriteClient({ limits: { clientSentCountMax: 8 } });
  const keys = Array.from({ length: 50 }, (_, index) => `k${index}`);
  for (const key of keys) direct.write(key);
  direct.runRounds();
  const sent: string[] = [];
  while (direct.keysTo(a).length > 0) {
    t.true(direct.keysTo(a).length <= 8);
    sent.push(...direct.keysTo(a));
    direct.replyToAll();
  }
  t.deepEqual(sent, keys);
  t.deepEqual(
    [...direct.outcomes.values()],
    keys.map(() => 'stored'),
  );
});

// ------------------------------------------------------------------------- Tombstone GC epochs

const epochsInFlight = ({ inFlight }: DirectWriteClient): number[] =>
  inFlight.flatMap(({ message }) => message.copies.map(({ epoch }) => epoch));

test('a stale write is resent with the newer GC epoch while its request is waiting', (t) => {
  const { direct } = withWriteInFlight();
  for (const node of [a, b, c]) direct.reply(node, 'stale', 5);
  t.deepEqual(epochsInFlight(direct), [5, 5, 5]);
  direct.replyToAll();
  t.is(direct.outcomes.get('k'), 'stored');
  t.deepEqual(direct.relayed, []);
});

const endings: Record<string, (direct: DirectWriteClient, aborter: AbortController) => void> = {
  'was acknowledged': (direct) => direct.reply(b),
  'has timed out': (direct) => direct.advance(50),
  'was aborted': (_, aborter) => aborter.abort(),
};

for (const [ending, end] of Object.entries(endings)) {
  test(`a stale write is not resent with a newer GC epoch after its request ${ending}`, (t) => {
    const aborter = new AbortController();
    const { direct } = withWriteInFlight({ timeoutMs: 50, signal: aborter.signal });
    direct.reply(a);
    end(direct, aborter);
    t.true(direct.outcomes.has('k'));
    direct.reply(c, 'stale', 5);
    direct.advance(100);
    t.deepEqual(direct.keysTo(c), []);
    t.deepEqual(direct.relayed, []);
  });
}

// --------------------------------------------------------------- Deferred and missed replicas

test('a write goes to all replica nodes at once, and only the last defers its fsync', (t) => {
  const { direct } = withWriteInFlight();
  for (const node of [a, b, c]) t.deepEqual(direct.keysTo(node), ['k']);
  t.deepEqual(direct.deferring, [c]);
});

test('a node that reports a slow disk is the one that defers its fsync', (t) => {
  const direct = new DirectWriteClient();
  direct.client.receive(a, nodeDelay({ delayMs: 100 }));
  direct.write('k');
  direct.runRounds();
  t.deepEqual(direct.deferring, [a]);
});

test('a deferred fsync is requested immediately if another node rejects the write', (t) => {
  const { direct } = withWriteInFlight();
  direct.reply(a, 'overloaded');
  t.deepEqual(direct.deferring, []);
  direct.replyToAll();
  t.is(direct.outcomes.get('k'), 'stored');
});

test('a late reply stops the deferral of fsyncs for a while', (t) => {
  const { direct } = withWriteInFlight();
  direct.advance(20);
  t.deepEqual(direct.deferring, [c], 'not while all nodes are late');
  direct.reply(b);
  direct.advance(20);
  t.deepEqual(direct.deferring, []);
  const deferring = Array.from({ length: 300 }, () => {
    direct.replyToAll();
    direct.write('k');
    direct.runRounds();
    return direct.deferring;
  });
  t.deepEqual([deferring[0], deferring.at(-1)], [[], [c]]);
});

/** Lets node c fall 300 ms behind, applies `change`, and then stores the write `k` on a and b. */
function withBacklog(change: (direct: DirectWriteClient) => void): DirectWriteClient {
  const direct = new DirectWriteClient();
  const write = (key: string) => {
    direct.write(key, { timeoutMs: 200 });
    direct.runRounds();
    for (const node of [a, b]) direct.reply(node);
  };
  for (const key of ['x', 'y']) write(key);
  direct.advance(300);
  change(direct);
  direct.advance(1);
  write('k');
  return direct;
}

const replyOnce = (direct: DirectWriteClient) => direct.reply(c, 'stored', 0, 1);

const releases: Record<string, (direct: DirectWriteClient) => void> = {
  'it replies': (direct) => direct.reply(c),
  'it stops': (direct) => direct.client.onMemberStatus(c, 'down'),
  'half of the timeout has passed': (direct) => direct.advance(100),
};

for (const [release, cause] of Object.entries(releases)) {
  test(`flow control: a write waits for a saturated node until ${release}`, (t) => {
    const direct = withBacklog(replyOnce);
    t.false(direct.outcomes.has('k'));
    cause(direct);
    t.is(direct.outcomes.get('k'), 'stored');
  });
}

test('flow control: a write waits neither for a frozen node nor for a slow disk', (t) => {
  t.is(withBacklog(() => {}).outcomes.get('k'), 'stored');
  const slow = withBacklog((direct) => {
    replyOnce(direct);
    direct.client.receive(c, nodeDelay({ delayMs: 300 }));
  });
  t.is(slow.outcomes.get('k'), 'stored');
});

test('draining the client starts the deferred fsyncs and waits for their replies', (t) => {
  const { direct } = withWriteInFlight();
  for (const node of [a, b]) direct.reply(node);
  let isDrained = false;
  direct.client.drainWrites(() => {
    isDrained = true;
  });
  t.deepEqual(direct.deferring, []);
  t.false(isDrained);
  direct.reply(c);
  t.true(isDrained);
});

test('draining does not wait for a node that stopped with deferred writes in flight', (t) => {
  const { direct } = withWriteInFlight();
  direct.client.onMemberStatus(c, 'down');
  direct.runRounds();
  for (const node of [a, b]) direct.reply(node);
  let isDrained = false;
  direct.client.drainWrites(() => {
    isDrained = true;
  });
  t.true(isDrained);
});

const misses: Record<string, (direct: DirectWriteClient) => void> = {
  'rejects a write': (direct) => direct.reply(c, 'overloaded'),
  'rejects a late write as stale': (direct) => direct.reply(c, 'stale', 5),
  stops: (direct) => direct.client.onMemberStatus(c, 'down'),
  'never replies': (direct) => direct.advance(60_000),
};

for (const [miss, cause] of Object.entries(misses)) {
  test(`if a node ${miss}, a node that has the write is told to repair it`, (t) => {
    const { direct } = withWriteInFlight();
    direct.reply(b);
    direct.reply(a);
    cause(direct);
    direct.advance(100);
    t.is(direct.repairers.length, 1);
    t.not(direct.repairers[0], c);
    t.is(direct.client.pendingCount, 0);
  });
}

test('a write that all nodes have stored needs no repair', (t) => {
  const { direct } = withWriteInFlight();
  direct.replyToAll();
  direct.advance(60_000);
  t.deepEqual(direct.repairers, []);
});

test("the client piggybacks each node's acknowledged commit number on writes to the other nodes", (t) => {
  const { direct } = withWriteInFlight();
  const commitNumber = direct.reply(a);
  direct.replyToAll();
  direct.advance(100);
  direct.write('later');
  direct.runRounds();
  const told = direct.inFlight.filter(({ node }) => node === b);
  t.deepEqual(
    told.flatMap(({ message }) => message.commits).filter(({ node }) => node === a),
    [{ node: a, incarnation: 7, commitNumber }],
  );
});
