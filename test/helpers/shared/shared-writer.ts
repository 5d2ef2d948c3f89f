/**
 * A process that shares a data folder with others and writes, until it is killed. Arguments: the folder, its
 * number, a seed, how many items there are to read, and the library's entry.
 *
 * It prints `loaded`, and waits for `open`; before that its parent may send `intrude`. Then the parent sends `go ROUND`,
 * `pause`, `probe`, `copy` and `read ROUND`. It prints a line for whatever it does: `intruded`, `open`,
 * `try ID LIST...` before a change and `stored`, `refused` or `unknown ID` after it, `paused`, `answered`, `copied`,
 * `read JSON`, and `problem TEXT` for what must not happen.
 */
import { once } from 'node:events';
import fs from 'node:fs';
import { Prng } from '../../../lib/core/base/prng.ts';
import { printLine } from '../crash/print-line.ts';
import { ListWriter } from './list-writer.ts';
import { FILLED_MAP } from './shared-log.ts';

/** Changes and reads that are under way at the same time. */
const WRITER_COUNT = 12;

/** So long that no request of a sound cluster reaches its deadline. */
const REQUEST_TIMEOUT_MS = 60_000;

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
process.on('disconnect', () => process.exit());

/** A program that wants the folder for itself has to be refused. */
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
  // A process that comes during a takeover waits for so long, and on a busy machine that takes a while.
  controlTimeoutMs: REQUEST_TIMEOUT_MS,
});
const lists = new ListWriter(cluster, name, random, (error) => {
  if (!isRingletError(error)) throw error;
  // A request that has certainly failed is sent again by itself, and none is so slow.
  if (error.definite || error.code !== 'RINGLET_NODE_STOPPED') {
    printLine(`problem a change failed: ${error.code} ${error.definite} ${error.message}`);
  }
  return error.definite ? 'refused' : 'unknown';
});
/** Each writer of each process has one that grows. */
const clocks = cluster.map<number>('clocks');
const added = cluster.map<string>('added');
const filled = cluster.map<number>(FILLED_MAP);
const bucket = cluster.bucket<number>('clocks', { codec: json<number>() });

let round = '';
let isGoing = false;
let running: Promise<unknown> = Promise.resolve();
/** The least that the clocks of all processes can be, as far as this one knows. */
const known = new Map<string, number>();
const lastTicks = new Map<string, number>();

async function add(): Promise<void> {
  await lists.change([], async (id) => {
    if (!(await added.add(id, id))) printLine(`problem ${id} was added twice`);
  });
}

/** A clock never goes back, whoever reads it. */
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

/** The same in a bucket, whose requests go to the nodes themselves. */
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
  /** Ends all locks that this process has on the files. */
  copy() {
    const copy = `${dataDir} copy`;
    const filter = (file: string) => !file.includes('.sock');
    try {
      fs.cpSync(dataDir, copy, { recursive: true, filter });
    } catch (error) {
      // The nodes have removed a file meanwhile.
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
    }
    fs.rmSync(copy, { recursive: true });
    printLine('copied');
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
