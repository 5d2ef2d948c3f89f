/**
 * A process that runs a cluster on several disks and continuously writes to maps and a bucket. Its
 * arguments are the cluster options as JSON, its name and a seed.
 *
 * It prints `loaded`, and then acknowledges each command from its parent with `done COMMAND`. In
 * addition to the output of `ListWriter`, it prints:
 *
 * - `set KEY VALUE`, `set-end KEY OUTCOME` and `item KEY VALUE` for an `ItemLog`.
 * - `put ID KEY SEEN...`, `put-end ID OUTCOME` and `siblings KEY ID...` for a `WriteLog`.
 * - `lists ROUND JSON`, `event JSON` and `problem TEXT`.
 * - `beat`, as a heartbeat of its main thread.
 */
import { setTimeout } from 'node:timers/promises';
import { Prng } from '../../../lib/core/base/prng.ts';
import { Cluster, type ClusterEvent, isRingletError, string } from '../../../lib/index.ts';
import { loggedWrite, type WriteListener } from '../../helpers/crash/logged-write.ts';
import { writeOf } from '../../helpers/crash/marked-values.ts';
import { printLine } from '../../helpers/crash/print-line.ts';
import type { Outcome } from '../lists/list-checker.ts';
import { ListWriter } from '../lists/list-writer.ts';
import { NO_VALUE } from './item-log.ts';

const WRITER_COUNT = 8;
/** The number of items per writer, of bucket keys per round, and of keys per probe. */
const KEY_COUNT = 32;
/**
 * The maximum pause between requests. It keeps the lists of a long round short and lets nodes catch
 * up.
 */
const REST_MS_MAX = 40;
const LOOK_MS = 100;

const [options, name, seed] = process.argv.slice(2) as [string, string, string];
const random = new Prng(Number(seed));
const keysOf = (prefix: string) => Array.from({ length: KEY_COUNT }, (_, at) => `${prefix}.${at}`);
const itemKeys = Array.from({ length: WRITER_COUNT }, (_, writer) => keysOf(`w${writer}`));
const puts: WriteListener = {
  try: (id, key, seen) => printLine(['put', id, key, ...seen].join(' ')),
  end: (id, outcome) => printLine(`put-end ${id} ${outcome}`),
};

let cluster: Cluster;
let lists: ListWriter;
let round: string | null = null;
let running: Promise<unknown> = Promise.resolve();
let writeCount = 0;

const items = () => cluster.map<string>('items');
const bucket = () => cluster.bucket('values', { codec: string });

function outcomeOf(error: unknown): Outcome {
  if (!isRingletError(error)) throw error;
  return error.definite ? 'refused' : 'unknown';
}

async function setItem(key: string, value: string): Promise<void> {
  printLine(`set ${key} ${value}`);
  const change = value === NO_VALUE ? items().delete(key) : items().set(key, value);
  printLine(`set-end ${key} ${await change.then(() => 'stored', outcomeOf)}`);
}

async function readItem(key: string): Promise<void> {
  printLine(`item ${key} ${(await items().get(key)) ?? NO_VALUE}`);
}

function request(present: string, key: string): Promise<unknown> {
  const id = `${name}.${writeCount++}`;
  const draw = random.int(12);
  if (draw < 2) return lists.append(present);
  if (draw < 3) return lists.appendTwice(present);
  if (draw < 5) return setItem(key, id);
  if (draw < 6) return setItem(key, NO_VALUE);
  if (draw < 9) return readItem(key);
  return loggedWrite(bucket(), puts, random.pick(keysOf(present)), id, { size: random.int(2000) });
}

async function write(keys: readonly string[]): Promise<void> {
  while (round !== null) {
    await request(round, random.pick(keys)).catch(outcomeOf);
    await setTimeout(random.int(REST_MS_MAX));
  }
}

/** Retries a request until it succeeds, and prints each error. */
async function insist(work: () => Promise<unknown>): Promise<void> {
  for (;;) {
    try {
      await work();
      return;
    } catch (error) {
      outcomeOf(error);
      printLine(`failed ${String(error).replaceAll('\n', ' ')}`);
      await setTimeout(LOOK_MS);
    }
  }
}

const commands: Record<string, (...parameters: string[]) => Promise<unknown>> = {
  async open() {
    cluster = await Cluster.open(JSON.parse(options));
    lists = new ListWriter(cluster, name, random, outcomeOf);
    const tell = (event: ClusterEvent) => printLine(`event ${JSON.stringify(event)}`);
    cluster.events.recent.forEach(tell);
    cluster.events.on(tell);
  },
  async go(next) {
    round = next!;
    running = Promise.all(itemKeys.map(write));
  },
  async pause() {
    round = null;
    await running;
  },
  /** Resolves when map and bucket requests have succeeded for keys across the whole ring. */
  async probe() {
    const map = cluster.map<number>('probes');
    const probes = cluster.bucket('probes', { codec: string });
    const probe = async (key: string) => {
      await map.update(key, (count = 0) => count + 1);
      await probes.put(key, name, { context: (await probes.get(key)).context });
    };
    await Promise.all(keysOf('probe').map((key) => insist(() => probe(key))));
  },
  async items() {
    await Promise.all(itemKeys.flat().map((key) => insist(() => readItem(key))));
  },
  /** Changes every item, so that a read from any stale replica is detected. */
  async change() {
    const draw = () => (random.chance(1 / 3) ? NO_VALUE : `${name}.${writeCount++}`);
    await Promise.all(itemKeys.flat().map((key) => setItem(key, draw())));
  },
  async read(asked) {
    await insist(async () =>
      printLine(`lists ${asked} ${JSON.stringify(await lists.read(asked!))}`),
    );
  },
  /**
   * Reads a round's bucket keys from all replicas. Only such a read, while no hints are pending, is
   * guaranteed to return the latest value.
   */
  async bucket(asked) {
    const read = async (key: string) => {
      const { siblings } = await bucket().get(key, { r: cluster.config.replication.n });
      const ids = siblings.map((value) => writeOf(key, value) ?? 'damaged');
      printLine(['siblings', key, ...ids].join(' '));
    };
    await Promise.all(keysOf(asked!).map((key) => insist(() => read(key))));
  },
  async wipe(...ids) {
    for (const id of ids) await cluster.node(id).wipe();
    for (const id of ids) await cluster.node(id).restart();
  },
  async up() {
    while (!cluster.nodeIds.every((id) => cluster.node(id).isUp)) await setTimeout(LOOK_MS / 10);
  },
  /** Resolves when all nodes are up and all data is on two disks. */
  async whole() {
    for (;;) {
      await commands.up!();
      const { folders, isOnOneDisk } = await cluster.disks();
      if (!isOnOneDisk && folders.every(({ status }) => status === 'ok')) return;
      await setTimeout(LOOK_MS);
    }
  },
  async close() {
    await commands.pause!();
    await cluster.close();
    process.off('disconnect', process.exit);
    process.disconnect();
  },
};

process.on('disconnect', process.exit);
process.on('message', async (message: string) => {
  const [command, ...parameters] = message.split(' ') as [string, ...string[]];
  await commands[command]!(...parameters);
  printLine(`done ${message}`);
});
setInterval(() => printLine('beat'), LOOK_MS).unref();
printLine('loaded');
