/** Random delays have the right distributions, and estimated sizes grow with the payload. */
import test from 'ava';
import type { PartitionId, RecordKey, RequestId } from '../../../lib/core/base/address.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import type { ActorId } from '../../../lib/core/clock/version-vector.ts';
import { drawExponential, drawLatencyMs } from '../../../lib/core/network/latency.ts';
import { resolveLinkSettings } from '../../../lib/core/network/resolve-command.ts';
import { messageBytes } from '../../../lib/core/protocol/frame.ts';
import { ping } from '../../../lib/core/protocol/messages.ts';
import { putOfCopy } from '../../helpers/protocol/copies.ts';
import { samples } from '../../helpers/protocol/samples.ts';

const DRAW_COUNT = 50_000;

test('exponential draws have the quantiles of the exponential distribution', (t) => {
  const random = new Prng(42);
  const draws = Array.from({ length: DRAW_COUNT }, () => drawExponential(random));
  const mean = draws.reduce((sum, draw) => sum + draw, 0) / DRAW_COUNT;
  t.true(Math.abs(mean - 1) < 0.03, `mean ${mean}`);
  for (const limit of [0.1, 0.5, 1, 1.5, 2, 3, 5]) {
    const share = draws.filter((draw) => draw > limit).length / DRAW_COUNT;
    t.true(Math.abs(share - Math.exp(-limit)) < 0.01, `P(x > ${limit}) = ${share}`);
  }
});

test('uniform jitter fills its range evenly', (t) => {
  const settings = resolveLinkSettings({ latencyMs: 10, jitterMs: 8 });
  const random = new Prng(42);
  const draws = Array.from({ length: DRAW_COUNT }, () => drawLatencyMs(settings, random));
  t.true(draws.every((draw) => draw >= 10 && draw < 18));
  for (const quarter of [0, 1, 2, 3]) {
    const low = 10 + 2 * quarter;
    const share = draws.filter((draw) => draw >= low && draw < low + 2).length / DRAW_COUNT;
    t.true(Math.abs(share - 0.25) < 0.01, `quarter ${quarter}: ${share}`);
  }
});

test('without jitter, link latency is constant and consumes no random numbers', (t) => {
  const settings = resolveLinkSettings({ latencyMs: 10, jitterDistribution: 'exponential' });
  const random = new Prng(42);
  t.is(drawLatencyMs(settings, random), 10);
  t.is(random.uint32(), new Prng(42).uint32());
});

test('the estimated size of a message includes its key, value and context', (t) => {
  const id = 1 as RequestId;
  const partition = 0 as PartitionId;
  const key = 'twelve bytes' as RecordKey;
  const header = messageBytes(ping({ requestId: id, progress: null }));
  t.true(header > 0);
  const questions = [{ partition, key, epoch: 0, digest: null }];
  t.is(messageBytes({ ...samples.ReplicaGet, questions }), header + 12);
  t.is(messageBytes(putOfCopy(1, { key, record: new Uint8Array(100) })), header + 112);
  const put = (context: { actor: ActorId; counter: number }[], value: Uint8Array | null) =>
    messageBytes({
      ...samples.ClientPut,
      requestId: id,
      partition,
      key,
      context,
      value,
      timeoutMs: 1000,
    });
  t.is(put([], null), header + 12);
  t.is(put([], new Uint8Array(7)), header + 19);
  t.true(put([{ actor: 1 as ActorId, counter: 1 }], null) > header + 12);
});
