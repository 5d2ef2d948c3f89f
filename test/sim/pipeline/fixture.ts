/** A simulated cluster with slow writes and hot keys, in which a test chooses the requests that fail. */
import test, { type ExecutionContext } from 'ava';
import type { Client } from '../../../lib/client/client.ts';
import { INTENT_PREFIX, mapPrefix, type RequestId } from '../../../lib/core/base/address.ts';
import { RingletError, type Transaction } from '../../../lib/index.ts';
import type { MapEnvironment } from '../../../lib/maps/contract/store/map-environment.ts';
import { openTuned, type Tuning, upTo } from '../../helpers/isolation/tuned-cluster.ts';

/** The duration of one durable round. */
export const WRITE_MS = 100;

export type Fixture = Awaited<ReturnType<typeof openPipeline>>;
export type Failure = 'failed' | 'in doubt';

/** Declares a test with and without the cache. Its body runs in virtual time. */
export function pipelineTest(
  title: string,
  body: (t: ExecutionContext, fixture: Fixture) => Promise<void>,
  tuning: Tuning = {},
): void {
  for (const name of ['cached', 'uncached'])
    test(`${title} (${name})`, async (t) => {
      const fixture = await openPipeline({ ...tuning, isCached: name === 'cached' });
      await fixture.run(() => body(t, fixture));
    });
}

/** Returns the result of each call, or the kind of its failure, or the message that its callback has thrown. */
export function outcomesOf(calls: readonly Promise<unknown>[]): Promise<unknown[]> {
  const describe = (error: Error): string => {
    if (!(error instanceof RingletError)) return error.message;
    if (error.code === 'RINGLET_UNIQUE_VIOLATION') return 'duplicate';
    return error.definite ? 'failed' : 'in doubt';
  };
  return Promise.all(calls.map((call) => call.catch(describe)));
}

/** In the map `numbers`, the items `a`, `b` and `c` are 0, and `a` and `b` are hot. */
export async function openPipeline(tuning: Tuning) {
  /** The number of items in each commit that several changes have shared. */
  const sharedCommits: number[] = [];
  const tuned = openTuned({ ...tuning, onSharedCommit: (count) => sharedCommits.push(count) });
  const { cluster, numbers } = tuned;
  const environment = Reflect.get(cluster, 'mapEnvironment') as MapEnvironment & { client: Client };
  const { client, time } = environment;
  const { startPut } = client;
  const scripts = new Map<string, (Failure | 'ok')[]>();
  /** The key of each write that has been sent, without the prefix of `numbers`. */
  const sent: string[] = [];
  /** The value that each attempt of `increment` has read. */
  const seen: number[] = [];
  const slowPut: Client['startPut'] = (...request) => {
    const [, record, , , , onFailed] = request;
    const key = record.startsWith(INTENT_PREFIX)
      ? 'intent'
      : record.replace(mapPrefix('numbers'), '');
    const outcome = scripts.get(key)?.shift() ?? 'ok';
    sent.push(key);
    void cluster.sleep(WRITE_MS).then(() => {
      // A transient error would be retried until the deadline.
      if (outcome === 'ok') startPut(...request);
      else
        onFailed(
          new RingletError('RINGLET_ABORTED', 'injected', { definite: outcome === 'failed' }),
        );
    });
    return 0 as RequestId;
  };
  /** Runs a transaction through a helper function, as many applications do. */
  const inTransaction = <Result>(body: (tx: Transaction) => Promise<Result>): Promise<Result> =>
    cluster.transaction(async (writer) => await body(writer));
  const increment = (
    key = 'a',
    more?: (tx: Transaction, value: number) => Promise<unknown>,
  ): Promise<number> =>
    inTransaction(async (tx) => {
      const value = (await tx.map(numbers).get(key))!;
      seen.push(value);
      await tx.map(numbers).set(key, value + 1);
      await more?.(tx, value + 1);
      return value + 1;
    });
  await tuned.run(async () => {
    const reset = () => Promise.all([...'abc'].map((key) => numbers.update(key, () => 0)));
    await reset();
    await cluster.sleep(1000);
    await Promise.all([...'aaabbb'].map((key) => increment(key)));
    await reset();
  });
  seen.length = 0;
  sharedCommits.length = 0;
  Object.assign(client, { startPut: slowPut });
  return {
    ...tuned,
    environment,
    time,
    sent,
    seen,
    sharedCommits,
    inTransaction,
    increment,
    increments: (count: number) => upTo(count).map(() => increment()),
    /** Sets the outcomes of the next writes of a key, or of the next intents. */
    script: (key: string, ...outcomes: (Failure | 'ok')[]) => void scripts.set(key, outcomes),
    /** Starts calls 10 ms apart, so that each is staged before the next, and returns their outcomes. */
    inOrder: (...calls: (() => Promise<unknown>)[]) =>
      outcomesOf(calls.map((call, at) => cluster.sleep(10 * at).then(() => call()))),
  };
}
