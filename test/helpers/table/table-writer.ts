/**
 * A process that shares a table with others and writes, until it is killed. Arguments: its name, a seed, the kind of
 * server, and whether the load is light. That has more items, and mostly updates that leave the index as it is.
 *
 * | command | answer | |
 * | --- | --- | --- |
 * | `go URL MODE` | `going` | opens the table of a server, and begins to write; in the mode `archive`, tombstones are archived as in a job queue |
 * | `declare` | `declared` | declares an index |
 * | `query`, `watch` | `querying`, `watching` | from now on it also asks the index, or has a watch |
 * | `pause` | `paused` | no request of it is under way any more that could change an item |
 * | `read` | `read JSON` | all that there is; then it closes the table |
 *
 * Beside the lines of a `ListWriter` and an `ItemWriter` it prints `met NAME` for each fault and each error.
 */

import { DynamoDBClient } from '@aws-sdk/client-dynamodb';
import { registerQueueMap } from '../../../lib/api/map/internal.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import { isRingletError, type RingletError } from '../../../lib/core/errors.ts';
import { openTable } from '../../../lib/table/table-store.ts';
import { printLine } from '../crash/print-line.ts';
import { settingsOf } from '../serve/client-settings.ts';
import { ListWriter } from '../shared/list-writer.ts';
import { FaultyHandler, type RequestHandler } from './faulty-handler.ts';
import { INDEX_DELAY_MS } from './item-notes.ts';
import { ItemWriter } from './item-writer.ts';
import { plainClient } from './plain-client.ts';

/** A request without an answer is sent again after a third of its time. With less, fills time out on a busy machine. */
const options = {
  table: 'kills',
  create: true,
  indexDelayMs: INDEX_DELAY_MS,
  requestTimeoutMs: 7500,
  pollMs: 100,
};

/** Faults, impatience and other writers explain these. */
const expectedCodes = [
  'RINGLET_ABORTED',
  'RINGLET_CONTEXT_STALE',
  'RINGLET_OVERLOADED',
  'RINGLET_TIMEOUT',
  'RINGLET_UNAVAILABLE',
] as const;

const [name, seed, server, light] = process.argv.slice(2) as [string, string, string, string];
const isLight = light === 'true';
/** Changes and reads that are under way at the same time. */
const writerCount = isLight ? 40 : 6;
const hasTransactions = server !== 'dynalite';
const random = new Prng(Number(seed));
process.on('disconnect', () => process.exit());

/** Ends the process unless the error is an expected one. */
function noteError(error: unknown): RingletError {
  if (!isRingletError(error) || !expectedCodes.some((code) => code === error.code)) throw error;
  printLine(`met ${error.code}${error.definite ? '' : ', indefinite'}`);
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

/** Opens the table and begins to write. @returns the other commands, each of which returns its answer */
async function go(
  url: string,
  mode: string,
): Promise<Record<string, () => Promise<string> | string>> {
  const plain = new DynamoDBClient(settingsOf(url));
  const handler = new FaultyHandler(
    plain.config.requestHandler as RequestHandler,
    new Prng(random.uint32()),
    (fault) => printLine(`met ${fault}`),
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
    // Entries are written apart there. One that is missing comes back with the item's next shade.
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
      return 'declared';
    },
    query() {
      // The first query waits for the fill, during which the writers must go on.
      filling = insist(() => items.awaitIndex()).then(() => {
        isQuerying = true;
      });
      return 'querying';
    },
    watch() {
      void insist(() => items.watch());
      return 'watching';
    },
    async pause() {
      isGoing = false;
      handler.heal();
      await Promise.all(running);
      await handler.awaitWrites();
      return 'paused';
    },
    async read() {
      await filling;
      const read = async () => ({ lists: await lists.read('list'), items: await items.list() });
      const state = await insist(read);
      await store.close();
      plain.destroy();
      return `read ${JSON.stringify(state)}`;
    },
  };
}

let commands: Awaited<ReturnType<typeof go>>;
process.on('message', async (message: string) => {
  const [command, url, mode] = message.split(' ') as [string, string, string];
  if (command === 'go') commands = await go(url, mode);
  printLine(command === 'go' ? 'going' : await commands[command]!());
});
printLine('loaded');
