/**
 * A process that writes to a shared data directory until it is killed. It opens the directory only
 * on command, because loading the library takes longer than some faults last.
 */

import fs from 'node:fs';
import { importPackage } from '../../../bench/harness/package.ts';
import type * as Ringlet from '../../../lib/index.ts';
import { ListWriter } from '../lists/list-writer.ts';
import type { Outcome } from '../supervisor/ack-log.ts';
import { record, serveCommands, workloadContext } from '../supervisor/workload.ts';

/** The number of concurrent request loops. */
const WRITER_COUNT = 12;

/** A timeout that no request to a healthy cluster reaches. */
const REQUEST_TIMEOUT_MS = 60_000;

/** The number of reads after which a client process has an item in its cache. */
const WARM_UP_COUNT = 5;
const POLL_MS = 10;

const { name, random, settings } = workloadContext<{ dataDir: string; built: boolean }>();
const { dataDir } = settings;
const { Cluster, isRingletError, json } = await importPackage(settings.built);
const parentPid = process.ppid;
const signalFileOf = (key: string) => `${dataDir} signal ${key}`;

/** Tries to open the directory exclusively, which must be rejected. */
async function intrude(): Promise<void> {
  try {
    await (await Cluster.open({ dataDir })).close();
    record(`problem an exclusive open succeeded although the directory is in use`);
  } catch (error) {
    if (!isRingletError(error, 'RINGLET_DATADIR_LOCKED')) throw error;
  }
}

async function open(): Promise<void> {
  cluster = await Cluster.open({
    dataDir,
    shared: true,
    requestTimeoutMs: REQUEST_TIMEOUT_MS,
    // A process that joins during a failover waits up to this long, and failover is slow on a busy
    // machine.
    controlTimeoutMs: REQUEST_TIMEOUT_MS,
  });
  lists = new ListWriter(cluster, name, random, outcomeOf);
  clocks = cluster.map('clocks');
  signals = cluster.map('signals');
  bucket = cluster.bucket('clocks', { codec: json<number>() });
}

function outcomeOf(error: unknown): Outcome {
  if (!isRingletError(error)) throw error;
  // Only an indefinite `RINGLET_NODE_STOPPED` is expected, because definite failures are retried
  // automatically and no request should time out.
  if (error.definite || error.code !== 'RINGLET_NODE_STOPPED') {
    record(
      `problem a write failed with ${error.code} (definite: ${error.definite}): ${error.message}`,
    );
  }
  return error.definite ? 'refused' : 'unknown';
}

let cluster: Ringlet.Cluster;
let lists: ListWriter;
/** One increasing counter for each writer of each process. */
let clocks: Ringlet.ClusterMap<number>;
let signals: Ringlet.ClusterMap<boolean>;
let bucket: Ringlet.Bucket<number>;
let round = '';
let isGoing = false;
let running: Promise<unknown> = Promise.resolve();
/**
 * The highest value of each counter that this process has seen, which is a lower bound for later
 * reads.
 */
const known = new Map<string, number>();
const lastTicks = new Map<string, number>();

async function add(): Promise<void> {
  await lists.change([], async (id) => {
    if (!(await cluster.map('added').add(id, id))) record(`problem ${id} was added twice`);
  });
}

/** Increments this writer's counter, and checks that a random known counter has not decreased. */
async function tick(writer: number): Promise<void> {
  const key = `${name}.${writer}`;
  const next = (lastTicks.get(key) ?? 0) + 1;
  lastTicks.set(key, next);
  if ((await lists.change([], () => clocks.set(key, next), [key])) === 'stored') learn(key, next);
  if (known.size === 0) return;
  const other = random.pick([...known.keys()]);
  const before = known.get(other)!;
  const value = await lists.get(clocks, other, 0);
  if (value === null) return;
  if (value < before)
    record(`problem stale read: counter ${other} fell from ${before} to ${value}`);
  learn(other, value);
}

function learn(clock: string, value: number): void {
  known.set(clock, Math.max(value, known.get(clock) ?? 0));
}

/** Increments and checks a counter in a bucket, whose requests go directly to the nodes. */
async function tickBucket(writer: number): Promise<void> {
  const key = `${name}.${writer}`;
  const { siblings, context } = await bucket.get(key);
  const next = Math.max(0, ...siblings) + 1;
  if ((await lists.change([], () => bucket.put(key, next, { context }))) !== 'stored') return;
  const found = await bucket.get(key);
  if (!found.siblings.includes(next)) {
    record(`problem stale read: bucket key ${key} has ${found.siblings}, not ${next}`);
  }
}

async function list(): Promise<void> {
  const before = new Map(known);
  const found = new Map<string, number>();
  for await (const [key, value] of clocks.entries()) found.set(String(key), value);
  for (const [clock, value] of found) learn(clock, value);
  for (const [clock, value] of before) {
    const now = found.get(clock) ?? 0;
    if (now < value) record(`problem stale scan: counter ${clock} fell from ${value} to ${now}`);
  }
}

async function write(writer: number): Promise<void> {
  while (isGoing) {
    const draw = random.int(20);
    try {
      if (draw < 7) await lists.append(round);
      else if (draw < 10) await lists.appendTwice(round);
      else if (draw < 12) await add();
      else if (draw < 16) await tick(writer);
      else if (draw < 19) await tickBucket(writer);
      else if (writer === 0) await list();
    } catch (error) {
      record(`problem a read failed: ${error}`);
    }
  }
}

serveCommands({
  open,
  intrude,
  go(next) {
    round = next;
    isGoing = true;
    running = Promise.all(Array.from({ length: WRITER_COUNT }, (_, index) => write(index)));
  },
  async pause() {
    isGoing = false;
    await running;
  },
  get: (map, key) => cluster.map(map).get(key),
  /**
   * Copies the data directory, which releases all POSIX locks that this process holds on its files.
   */
  copy() {
    const copy = `${dataDir} copy`;
    const filter = (file: string) => !file.includes('.sock');
    try {
      fs.cpSync(dataDir, copy, { recursive: true, filter });
    } catch (error) {
      // The nodes may delete a file during the copy.
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
    }
    fs.rmSync(copy, { recursive: true });
  },
  /**
   * Caches an item, and blocks the event loop until another process has changed the item. It then
   * reads the item before it can receive a message or notice that the host has gone.
   */
  async block(key) {
    await signals.set(key, false);
    for (let count = 0; count < WARM_UP_COUNT; count++) await signals.get(key);
    record('blocked');
    const never = new Int32Array(new SharedArrayBuffer(4));
    while (!fs.existsSync(signalFileOf(key))) {
      if (process.ppid !== parentPid) process.exit();
      Atomics.wait(never, 0, 0, POLL_MS);
    }
    if (!(await signals.get(key)))
      record(`problem stale read: the cached item ${key} was not invalidated`);
    record('unblocked');
  },
  /** Changes the item that a blocked process has cached, and lets that process continue. */
  async signal(key) {
    await signals.set(key, true);
    fs.writeFileSync(signalFileOf(key), '');
  },
  read: (asked) => lists.read(asked),
});
