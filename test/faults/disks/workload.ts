/**
 * A process that runs a cluster on several disks and continuously writes to maps and a bucket. In
 * addition to the entries of a `ListWriter`, it logs:
 *
 * - `set KEY VALUE`, `set-end KEY OUTCOME` and `item KEY VALUE` for an `ItemLog`.
 * - `put ID KEY SEEN...`, `put-end ID OUTCOME` and `siblings KEY ID...` for a `WriteLog`.
 * - `lists ROUND JSON` for a `ListChecker`.
 */

import { setTimeout } from 'node:timers/promises';
import { Cluster, type ClusterOptions, string } from '../../../lib/index.ts';
import { loggedWrite, type WriteListener } from '../../helpers/crash/logged-write.ts';
import { writeOf } from '../../helpers/crash/marked-values.ts';
import { ListWriter } from '../lists/list-writer.ts';
import { record, serveCommands, workloadContext } from '../supervisor/workload.ts';
import { clusterCommands, outcomeOf, retry } from './cluster-commands.ts';
import { NO_VALUE } from './item-log.ts';

const WRITER_COUNT = 8;
/** The number of items per writer, and of bucket keys per round. */
const KEY_COUNT = 32;
/**
 * The maximum pause between requests. It keeps the lists of a long round short and lets nodes catch
 * up.
 */
const REST_MS_MAX = 40;

const { name, random, settings } = workloadContext<{ options: ClusterOptions }>();
const keysOf = (prefix: string) => Array.from({ length: KEY_COUNT }, (_, at) => `${prefix}.${at}`);
const itemKeys = Array.from({ length: WRITER_COUNT }, (_, writer) => keysOf(`w${writer}`));
const puts: WriteListener = {
  try: (id, key, seen) => record(['put', id, key, ...seen].join(' ')),
  end: (id, outcome) => record(`put-end ${id} ${outcome}`),
};

const cluster = await Cluster.open(settings.options);
const lists = new ListWriter(cluster, name, random, outcomeOf);
let round: string | null = null;
let running: Promise<unknown> = Promise.resolve();
let writeCount = 0;

const items = () => cluster.map<string>('items');
const bucket = () => cluster.bucket('values', { codec: string });

async function setItem(key: string, value: string): Promise<void> {
  record(`set ${key} ${value}`);
  const change = value === NO_VALUE ? items().delete(key) : items().set(key, value);
  record(`set-end ${key} ${await change.then(() => 'stored', outcomeOf)}`);
}

async function readItem(key: string): Promise<void> {
  record(`item ${key} ${(await items().get(key)) ?? NO_VALUE}`);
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

async function pause(): Promise<void> {
  round = null;
  await running;
}

serveCommands({
  ...clusterCommands(cluster, name),
  async go(next) {
    round = next;
    running = Promise.all(itemKeys.map(write));
  },
  pause,
  async items() {
    await Promise.all(itemKeys.flat().map((key) => retry(() => readItem(key))));
  },
  /** Changes every item, so that a read from any stale replica is detected. */
  async change() {
    const draw = () => (random.chance(1 / 3) ? NO_VALUE : `${name}.${writeCount++}`);
    await Promise.all(itemKeys.flat().map((key) => setItem(key, draw())));
  },
  async read(asked) {
    await retry(async () => record(`lists ${asked} ${JSON.stringify(await lists.read(asked))}`));
  },
  /**
   * Reads a round's bucket keys from all replicas. Only such a read, while no hints are pending, is
   * guaranteed to return the latest value.
   */
  async bucket(asked) {
    const read = async (key: string) => {
      const { siblings } = await bucket().get(key, { r: cluster.config.replication.n });
      const ids = siblings.map((value) => writeOf(key, value) ?? 'damaged');
      record(['siblings', key, ...ids].join(' '));
    };
    await Promise.all(keysOf(asked).map((key) => retry(() => read(key))));
  },
  close: () => pause().then(() => cluster.close()),
});
