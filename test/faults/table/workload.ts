/**
 * A process that writes to a shared table until it is killed. The light workload has more items,
 * and consists mostly of updates that do not affect the index. In addition to the entries of a
 * `ListWriter` and an `ItemWriter`, it logs `count NAME` for each injected fault and each error.
 */

import { DynamoDBClient } from '@aws-sdk/client-dynamodb';
import { Prng } from '../../../lib/core/base/prng.ts';
import { isRingletError, type RingletError } from '../../../lib/core/errors.ts';
import { openTable } from '../../../lib/dynamodb/maps/table-store.ts';
import { registerQueueMap } from '../../../lib/maps/api/internal.ts';
import { settingsOf } from '../../helpers/serve/client-settings.ts';
import { ListWriter } from '../lists/list-writer.ts';
import { record, serveCommands, workloadContext } from '../supervisor/workload.ts';
import { FaultyHandler, type RequestHandler } from './faulty-handler.ts';
import { INDEX_DELAY_MS } from './item-notes.ts';
import { ItemWriter } from './item-writer.ts';
import { plainClient } from './plain-client.ts';

/**
 * A request without a response is retried after a third of the timeout. With a shorter timeout,
 * index backfills fail on a busy machine.
 */
const options = {
  table: 'kills',
  create: true,
  indexDelayMs: INDEX_DELAY_MS,
  requestTimeoutMs: 7500,
  pollMs: 100,
};

/** The errors that injected faults, early aborts and write conflicts can cause. */
const expectedCodes = [
  'RINGLET_ABORTED',
  'RINGLET_CONTEXT_STALE',
  'RINGLET_OVERLOADED',
  'RINGLET_TIMEOUT',
  'RINGLET_UNAVAILABLE',
] as const;

const { name, random, settings } = workloadContext<{ server: string; light?: boolean }>();
const { server, light: isLight } = settings;
/** The number of concurrent request loops. */
const writerCount = isLight ? 40 : 6;
const hasTransactions = server !== 'dynalite';

/** Reports an expected error. Any other error is rethrown, which ends the process. */
function noteError(error: unknown): RingletError {
  if (!isRingletError(error) || !expectedCodes.some((code) => code === error.code)) throw error;
  record(`count error ${error.code}${error.definite ? '' : ', indefinite'}`);
  return error;
}

async function insist<Result>(work: () => Promise<Result>): Promise<Result> {
  for (;;) {
    try {
      return await work();
    } catch (error) {
      noteError(error);
    }
  }
}

/**
 * Opens the table and starts writing. Returns the handlers of the other commands.
 * @param mode With `archive`, tombstones are archived as in a job queue.
 */
async function go(url: string, mode: string) {
  const plain = new DynamoDBClient(settingsOf(url));
  const handler = new FaultyHandler(
    plain.config.requestHandler as RequestHandler,
    new Prng(random.uint32()),
    (fault) => record(`count network fault ${fault}`),
  );
  const quick = plainClient(url, handler) as never;
  const clients = isLight
    ? { client: quick, streams: quick }
    : { client: new DynamoDBClient({ ...settingsOf(url), requestHandler: handler as never }) };
  const store = await insist(() => openTable({ ...clients, ...options }));
  if (mode === 'archive') registerQueueMap(store.map('items'));
  const lists = new ListWriter(store, name, random, (error) =>
    noteError(error).definite ? 'refused' : 'unknown',
  );
  const items = new ItemWriter(store, lists, random, isLight ? 256 : 16);
  let isGoing = true;
  let isQuerying = false;
  let filling: Promise<void> | undefined;
  let addedCount = 0;

  function step(writer: number): Promise<unknown> {
    // Without transactions, index entries are written separately. Queries are frequent, because the
    // item's next shade would hide a missing entry.
    if (!hasTransactions && isQuerying && random.chance(0.3)) return items.query();
    if (isLight && random.chance(0.9)) return items.update(true);
    const draw = random.int(100);
    if (draw < 5 && hasTransactions) return lists.appendTwice('list');
    if (draw < 15) return lists.append('list');
    if (draw < 25 && hasTransactions) return items.transact(2 + random.int(2));
    if (draw < 45) return items.transact(1);
    if (draw < 65) return items.update();
    if (draw < 71) return items.replace();
    if (draw < 82) return items.set(`set ${name}.${writer}`);
    if (draw < 84) return items.add(`added ${name}.${addedCount++}`);
    return draw < 93 && isQuerying ? items.query() : items.read();
  }

  const running = Array.from({ length: writerCount }, async (_, writer) => {
    while (isGoing) await step(writer).catch(noteError);
  });
  return {
    async declare() {
      await insist(() => items.declare());
    },
    query() {
      // The first query waits for the index backfill, during which the writers must keep running.
      filling = insist(() => items.awaitIndex()).then(() => {
        isQuerying = true;
      });
    },
    watch() {
      void insist(() => items.watch());
    },
    async pause() {
      isGoing = false;
      handler.heal();
      await Promise.all(running);
      await handler.awaitWrites();
    },
    async read() {
      await filling;
      const read = async () => ({ lists: await lists.read('list'), items: await items.list() });
      const state = await insist(read);
      await store.close();
      plain.destroy();
      return state;
    },
  };
}

const commands = {
  async go(url: string, mode: string) {
    Object.assign(commands, await go(url, mode));
  },
};
serveCommands(commands);
