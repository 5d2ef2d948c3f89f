/** Tests how replica requests are batched, and which replies are accepted. */
import test from 'ava';
import { FailureDetector } from '../../../actors/replica/failure-detector.ts';
import { RequestIds } from '../../../actors/replica/request-ids.ts';
import { RequestBatches } from '../../../actors/request/request-batches.ts';
import { type ActorAddress, nodeAddress, type RequestId } from '../../../lib/core/base/address.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import { gossipDigest, type Message } from '../../../lib/core/protocol/messages.ts';
import { traceIdOf } from '../../../lib/core/protocol/trace-ids.ts';
import { LoadEstimates } from '../../../lib/core/runtime/load.ts';

const [self, a, b] = [0, 1, 2].map(nodeAddress) as [ActorAddress, ActorAddress, ActorAddress];

interface TestRequest {
  readonly id: RequestId;
  readonly core: object;
  state: 'unanswered' | 'answered' | 'ended';
}

interface Sent {
  readonly target: ActorAddress;
  readonly requestId: RequestId;
  readonly group: number;
  readonly items: readonly string[];
}

class Fixture {
  readonly ids = new RequestIds();
  readonly load = new LoadEstimates();
  readonly sent: Sent[] = [];
  readonly batches: RequestBatches<string, TestRequest>;
  nowMs = 0;
  private created: Omit<Sent, 'target'> | null = null;

  constructor() {
    const { ids, load } = this;
    const peers = new FailureDetector({
      self,
      members: [self, a, b],
      probeMs: 1000,
      probeIdleMs: 1000,
      downMs: 1000,
    });
    ids.start(new Prng(1));
    this.batches = new RequestBatches({ ids, load, peers }, (requestId, group, items) => {
      this.created = { requestId, group, items };
      return gossipDigest({ epoch: 1, sum: 1 });
    });
  }

  readonly send = (target: ActorAddress, _message: Message): void => {
    this.sent.push({ target, ...this.created! });
  };

  request(): TestRequest {
    return { id: this.ids.take(), core: {}, state: 'unanswered' };
  }

  add(target: ActorAddress, item: string, request = this.request(), group = 0, bytes = 1): void {
    this.batches.add(this, target, request, 0, group, item, bytes);
  }

  /** Ends the turn. @returns the items of each message that it sent */
  endTurn(): (readonly string[])[] {
    if (this.batches.hasPending) this.batches.flush(this);
    return this.sent.splice(0).map(({ items }) => items);
  }
}

test('replica requests are batched into one message per node and group', (t) => {
  const fixture = new Fixture();
  t.false(fixture.batches.hasPending);
  fixture.add(a, '1');
  fixture.add(b, '2');
  fixture.add(a, '3');
  fixture.add(a, '4', fixture.request(), 1);
  fixture.add(a, '5');
  t.true(fixture.batches.hasPending);
  t.deepEqual(fixture.sent, [], 'nothing is sent before the turn ends');
  t.deepEqual(fixture.endTurn(), [['1', '3', '5'], ['2'], ['4']]);
  t.false(fixture.batches.hasPending);
  fixture.add(a, '6');
  t.deepEqual(fixture.endTurn(), [['6']]);
});

test('a batch is split when it reaches its size limit', (t) => {
  const fixture = new Fixture();
  for (const item of ['1', '2', '3', '4', '5']) {
    fixture.add(a, item, fixture.request(), 0, 100_000);
  }
  t.deepEqual(fixture.endTurn(), [
    ['1', '2', '3'],
    ['4', '5'],
  ]);
});

test('a traced request is sent unbatched, with its trace ID', (t) => {
  const fixture = new Fixture();
  fixture.add(a, '1');
  fixture.ids.withTrace(7, () => fixture.add(a, '2'));
  const [traced] = fixture.sent;
  t.deepEqual(traced?.items, ['2']);
  t.is(traceIdOf(traced!.requestId), 7);
  fixture.add(a, '3');
  t.deepEqual(fixture.endTurn(), [['2'], ['1', '3']]);
});

test('a batch reply is accepted only once, and only from the queried node', (t) => {
  const fixture = new Fixture();
  const requests = [fixture.request(), fixture.request()];
  for (const request of requests) fixture.add(a, 'x', request);
  fixture.batches.flush(fixture);
  const reply = { requestId: fixture.sent[0]!.requestId, load: 160 };
  fixture.nowMs = 5;
  t.is(fixture.batches.matchReply(fixture, b, reply), null);
  const message = fixture.batches.matchReply(fixture, a, reply);
  t.deepEqual(
    message?.waiters.map(({ request }) => request),
    requests,
  );
  t.is(message?.sentMs, 0);
  t.is(fixture.load.of(a), 160, 'the load that the reply reports is recorded');
  t.is(fixture.batches.matchReply(fixture, a, reply), null);
});

test('a batch accepts partial replies until all its requests have finished', (t) => {
  const fixture = new Fixture();
  const requests = [fixture.request(), fixture.request(), fixture.request()];
  for (const request of requests) fixture.add(a, 'x', request);
  fixture.batches.flush(fixture);
  const reply = { requestId: fixture.sent[0]!.requestId, load: 0 };
  t.truthy(fixture.batches.matchReply(fixture, a, reply, 2));
  requests[0]!.state = 'ended';
  fixture.batches.forgetEnded();
  t.truthy(fixture.batches.matchReply(fixture, a, reply, 1));
  for (const request of requests) request.state = 'ended';
  fixture.batches.forgetEnded();
  t.is(fixture.batches.matchReply(fixture, a, reply, 1), null);
});
