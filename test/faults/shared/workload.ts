/**
 * A process that writes to a shared data directory until it is killed. Its arguments are the
 * directory, its name, a seed, the number of prefilled items, and the library's entry point.
 *
 * It prints `loaded` and waits for `open`, before which the parent may send `intrude`. The parent
 * then sends `go ROUND`, `pause`, `probe`, `copy`, `read ROUND`, `block` and `signal`. The process
 * prints:
 *
 * - `intruded`, `open`, `paused`, `answered`, `copied`, `read JSON`, `blocked`, `unblocked` and
 *   `signaled` in response to commands.
 * - `try ID LIST...` before a change, and `stored ID`, `refused ID` or `unknown ID` after it.
 * - `problem TEXT` for each violation.
 */
import { once } from 'node:events';
import fs from 'node:fs';
import { Prng } from '../../../lib/core/base/prng.ts';
import { printLine } from '../../helpers/crash/print-line.ts';
import { FILLED_MAP } from '../lists/list-checker.ts';
import { ListWriter } from '../lists/list-writer.ts';

/** The number of concurrent request loops. */
const WRITER_COUNT = 12;

/** A timeout that no request to a healthy cluster reaches. */
const REQUEST_TIMEOUT_MS = 60_000;

/** The number of reads after which a client process has an item in its cache. */
const WARM_UP_COUNT = 5;
const POLL_MS = 10;

const [dataDir, name, seed, itemCount, entry] = process.argv.slice(2) as [
  string,
  string,
  string,
  string,
  string,
];
const { Cluster, isRingletError, json } = (await import(
  entry
)) as typeof import('../../../lib/index.ts');
const random = new Prng(Number(seed));
const parentPid = process.ppid;
const signalFileOf = (key: string) => `${dataDir} signal ${key}`;
process.on('disconnect', () => process.exit());

/** Tries to open the directory exclusively, which must be rejected. */
async function intrude(): Promise<void> {
  try {
    await (await Cluster.open({ dataDir })).close();
    printLine(`problem ${name} has opened the folder alone`);
  } catch (error) {
    if (!isRingletError(error, 'RINGLET_DATADIR_LOCKED')) throw error;
  }
}

printLine('loaded');
if ((await once(process, 'message'))[0] === 'intrude') {
  await intrude();
  printLine('intruded');
  await once(process, 'message');
}
const cluster = await Cluster.open({
  dataDir,
  shared: true,
  requestTimeoutMs: REQUEST_TIMEOUT_MS,
  // A process that joins during a failover waits up to this long, and failover is slow on a busy
  // machine.
  controlTimeoutMs: REQUEST_TIMEOUT_MS,
});
const lists = new ListWriter(cluster, name, random, (error) => {
  if (!isRingletError(error)) throw error;
  // Only an indefinite `RINGLET_NODE_STOPPED` is expected, because definite failures are retried
  // automatically and no request should time out.
  if (error.definite || error.code !== 'RINGLET_NODE_STOPPED') {
    printLine(`problem a change failed: ${error.code} ${error.definite} ${error.message}`);
  }
  return error.definite ? 'refused' : 'unknown';
});
/** One increasing counter for each writer of each process. */
const clocks = cluster.map<number>('clocks');
const added = cluster.map<string>('added');
const filled = cluster.map<number>(FILLED_MAP);
const signals = cluster.map<boolean>('signals');
const bucket = cluster.bucket<number>('clocks', { codec: json<number>() });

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
    if (!(await added.add(id, id))) printLine(`problem ${id} was added twice`);
  });
}

/** Increments this writer's counter, and checks that a random known counter has not decreased. */
async function tick(writer: number): Promise<void> {
  const key = `${name}.${writer}`;
  const next = (lastTicks.get(key) ?? 0) + 1;
  lastTicks.set(key, next);
  if ((await lists.change([], () => clocks.set(key, next))) === 'stored') learn(key, next);
  if (known.size === 0) return;
  const other = random.pick([...known.keys()]);
  const before = known.get(other)!;
  const value = (await clocks.get(other)) ?? 0;
  if (value < before) printLine(`problem clock ${other} was ${before}, and is ${value}`);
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
    printLine(`problem ${key} has ${found.siblings}, not ${next}`);
  }
}

async function list(): Promise<void> {
  const before = new Map(known);
  const found = new Map<string, number>();
  for await (const [key, value] of clocks.entries()) found.set(String(key), value);
  for (const [clock, value] of found) learn(clock, value);
  for (const [clock, value] of before) {
    const now = found.get(clock) ?? 0;
    if (now < value) printLine(`problem the listed clock ${clock} was ${value}, and is ${now}`);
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
      printLine(`problem a read failed: ${String(error).replaceAll('\n', ' ')}`);
    }
  }
}

const commands: Record<string, (parameter: string) => unknown> = {
  go(next) {
    round = next;
    isGoing = true;
    running = Promise.all(Array.from({ length: WRITER_COUNT }, (_, index) => write(index)));
  },
  async pause() {
    isGoing = false;
    await running;
    printLine('paused');
  },
  async probe() {
    const key = `${random.int(Number(itemCount))}`;
    await filled.get(key);
    printLine('answered');
  },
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
    printLine('copied');
  },
  /**
   * Caches an item, and blocks the event loop until another process has changed the item. It then
   * reads the item before it can receive a message or notice that the host has gone.
   */
  async block(key) {
    await signals.set(key, false);
    for (let count = 0; count < WARM_UP_COUNT; count++) await signals.get(key);
    printLine('blocked');
    const never = new Int32Array(new SharedArrayBuffer(4));
    while (!fs.existsSync(signalFileOf(key))) {
      if (process.ppid !== parentPid) process.exit();
      Atomics.wait(never, 0, 0, POLL_MS);
    }
    if (!(await signals.get(key))) printLine(`problem ${name} read the stale cached item ${key}`);
    printLine('unblocked');
  },
  /** Changes the item that a blocked process has cached, and lets that process continue. */
  async signal(key) {
    await signals.set(key, true);
    fs.writeFileSync(signalFileOf(key), '');
    printLine('signaled');
  },
  async read(asked) {
    printLine(`read ${JSON.stringify(await lists.read(asked))}`);
  },
};

process.on('message', (message: string) => {
  const [command, parameter] = message.split(' ') as [string, string];
  void commands[command]!(parameter);
});
printLine('open');
