/**
 * Tests `cluster.backup()` on real threads. A backup under load has every write that was acknowledged before
 * it started, and its nodes take new incarnations when it is opened.
 */
import fs from 'node:fs';
import path from 'node:path';
import { setImmediate } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import type { ClusterOptions } from '../../../lib/core/config/cluster-options.ts';
import { string } from '../../../lib/index.ts';
import {
  combineReports,
  type DirectoryReport,
  inspectNode,
  surveyDirectory,
} from '../../../workers/storage/inspect/inspect.ts';
import {
  eagerOptions,
  openThreads,
  outcomeOf,
  type ThreadCluster,
} from '../../helpers/cluster/cluster-threads.ts';
import { isConverged, problemsWith, untilConverged } from '../../helpers/crash/crashed-cluster.ts';
import { loggedWrite, type WriteListener } from '../../helpers/crash/logged-write.ts';
import { WriteLog } from '../../helpers/crash/write-log.ts';
import { quickFolder } from '../../helpers/store/quick-folder.ts';

const options: ClusterOptions = {
  ...eagerOptions,
  // Clusters are opened while others close, so on a busy machine their threads take long to load.
  controlTimeoutMs: 60_000,
  requestTimeoutMs: 30_000,
};

const KEY_COUNT = 60;
const WRITER_COUNT = 8;
const VALUE_BYTES = 4000;

/** Writers that continue until they are told to stop. */
class Writers {
  readonly log = new WriteLog();
  private readonly done: Promise<unknown>;
  private isStopped = false;
  private isLate = false;
  private writeCount = 0;
  private wake: () => void = () => {};
  private wakeCount = 0;

  constructor({ cluster }: ThreadCluster) {
    const bucket = cluster.bucket('b', { codec: string });
    const { log } = this;
    const listener: WriteListener = {
      try: (id, key, seen) => log.try(id, key, seen),
      end: (id, outcome) => {
        // Writes that were acknowledged after the backup began may or may not be in the copy.
        if (outcome === 'refused' || !this.isLate) log.end(id, outcome);
      },
    };
    const write = async (writer: number) => {
      while (!this.isStopped) {
        const number = this.writeCount++;
        const key = `key${(number * 7 + writer) % KEY_COUNT}`;
        await loggedWrite(bucket, listener, key, `w${number}`, { w: 1, size: VALUE_BYTES });
        if (this.writeCount >= this.wakeCount) this.wake();
      }
    };
    this.done = Promise.all(Array.from({ length: WRITER_COUNT }, (_, writer) => write(writer)));
  }

  /** Waits until `count` more writes have ended. */
  async more(count: number): Promise<void> {
    this.wakeCount = this.writeCount + count;
    await new Promise<void>((resolve) => {
      this.wake = resolve;
    });
  }

  /** To be called when a backup begins. Later writes need not be in the copy. */
  beginBackup(): void {
    this.isLate = true;
  }

  async stop(): Promise<void> {
    this.isStopped = true;
    await this.done;
  }
}

async function inspectFolder(folder: string): Promise<DirectoryReport> {
  const survey = surveyDirectory(folder)!;
  const { signal } = new AbortController();
  const nodes = await Promise.all(survey.nodes.map((node) => inspectNode(survey, node, signal)));
  return combineReports(survey, nodes);
}

/** The incarnation of each node's store. */
function incarnationsIn({ nodes }: DirectoryReport): Map<string, number> {
  return new Map(nodes.map(({ id, session }) => [id, session!.incarnation]));
}

/** Opens a copy and checks its content. @returns the problems */
async function problemsOfCopy(
  t: ExecutionContext,
  folder: string,
  log: WriteLog,
): Promise<string[]> {
  const copy = await openThreads(t, { ...options, dataDir: folder });
  const stores = copy.cluster.events.recent.flatMap((event) =>
    event.type === 'store' ? [event.status] : [],
  );
  t.deepEqual(stores, []);
  const bucket = copy.cluster.bucket('b', { codec: string });
  const check = async () => {
    const keys = log.keys.map(async (key) => {
      const { siblings } = await bucket.get(key, { r: 3 });
      return problemsWith(log, key, siblings);
    });
    return (await Promise.all(keys)).flat();
  };
  const report = await untilConverged(copy.cluster);
  t.true(isConverged(report), JSON.stringify(report));
  const problems = await check();
  await copy.cluster.close();
  return problems;
}

test.serial(
  'a backup under load contains every write that was acknowledged before it started',
  async (t) => {
    t.timeout(120_000);
    const threads = await openThreads(t, { ...options, dataDir: quickFolder(t) });
    const { cluster, host } = threads;
    const target = path.join(quickFolder(t), 'some', 'copy');
    const writers = new Writers(threads);
    await writers.more(500);
    // Other nodes hold hints for this node, and deliver them during the backup.
    await cluster.node('c').kill();
    await writers.more(500);
    await cluster.node('c').restart();
    writers.beginBackup();
    const storedCount = writers.log.storedCount;
    const progress: number[] = [];
    const { path: made, bytes } = await host.backUp(target, {
      onProgress: ({ copiedBytes, totalBytes }) => progress.push(copiedBytes / totalBytes),
    });
    await writers.stop();
    t.is(made, fs.realpathSync(target));
    const files = fs
      .readdirSync(target, { recursive: true, encoding: 'utf8' })
      .filter((name) => !name.endsWith('.json'));
    const bytesOfNodes = files
      .map((name) => fs.statSync(path.join(target, name)))
      .reduce((sum, file) => sum + (file.isFile() ? file.size : 0), 0);
    t.is(progress.at(-1), 1);
    t.is(progress.indexOf(1), progress.length - 1);
    t.deepEqual(
      progress,
      progress.toSorted((one, other) => one - other),
    );
    t.true(storedCount > 500, `${storedCount}`);

    const report = await inspectFolder(target);
    t.deepEqual(report.problems, []);
    t.is(bytes, bytesOfNodes);
    const before = incarnationsIn(report);
    t.deepEqual(await problemsOfCopy(t, target, writers.log), []);
    const after = incarnationsIn(await inspectFolder(target));
    for (const [id, incarnation] of before) t.not(after.get(id), incarnation, id);

    t.log(`${storedCount} acknowledged writes are in the backup`);
  },
);

test.serial(
  'a backup includes a node that is down, with the records that only that node has',
  async (t) => {
    const threads = await openThreads(t, { ...options, dataDir: quickFolder(t) });
    const { cluster, host } = threads;
    const [owner = ''] = threads.replicasOf('b', 'k');
    // The node's messages to the others are lost, so that it alone has the record.
    await cluster.network.partition([[owner]]);
    const bucket = await threads.bucketAt(owner, 'b');
    await bucket.put('k', 'once', { w: 1 });
    await cluster.node(owner).kill();
    const target = quickFolder(t);
    await host.backUp(target, {});
    const { context = '' } = await cluster.bucket('b', { codec: string }).put('late', 'lost');
    await cluster.close();

    t.deepEqual((await inspectFolder(target)).problems, []);
    const copy = await openThreads(t, { ...options, dataDir: target });
    const restored = copy.cluster.bucket('b', { codec: string });
    t.is((await restored.get('k', { r: 3 })).value, 'once');
    // This context covers writes that are not in the backup. A write with it must not replace any later write.
    const [one, other] = [
      await restored.put('late', 'one', { context }),
      await restored.put('late', 'two', { context }),
    ];
    t.not(one.context, other.context);
    t.deepEqual([...(await restored.get('late', { r: 3 })).siblings].sort(), ['one', 'two']);
  },
);

test.serial(
  'a failed or aborted backup reports the cause and leaves no files in the target',
  async (t) => {
    const threads = await openThreads(t, { ...options, dataDir: quickFolder(t) });
    const { cluster, host } = threads;
    const bucket = cluster.bucket('b', { codec: string });
    for (let index = 0; index < 50; index++) await bucket.put(`k${index}`, 'x'.repeat(VALUE_BYTES));
    const target = quickFolder(t);
    const backUp = (onProgress: () => void, signal?: AbortSignal) =>
      host.backUp(target, { onProgress, ...(signal !== undefined && { signal }) });

    const abort = new AbortController();
    const aborted = backUp(() => abort.abort(), abort.signal);
    t.is(await outcomeOf(host.backUp(quickFolder(t), {})), 'RINGLET_OVERLOADED definite');
    t.is(await outcomeOf(aborted), 'RINGLET_ABORTED definite');
    t.deepEqual(fs.readdirSync(target), []);

    const thrown = backUp(() => {
      throw new Error('not mine');
    });
    await t.throwsAsync(thrown, { message: 'not mine' });
    t.deepEqual(fs.readdirSync(target), []);

    let restart: Promise<void> | null = null;
    const disturbed = backUp(() => {
      restart ??= cluster.node('c').restart();
    });
    const error = await t.throwsAsync(disturbed, { code: 'RINGLET_NODE_STOPPED' });
    t.regex(error.message, /node c started or stopped during the backup.* Run the backup again/);
    await restart;
    t.deepEqual(fs.readdirSync(target), []);

    fs.writeFileSync(path.join(target, 'mine.txt'), 'kept');
    t.is(await outcomeOf(host.backUp(target, {})), 'RINGLET_DATADIR definite');
    t.deepEqual(fs.readdirSync(target), ['mine.txt']);
    fs.rmSync(path.join(target, 'mine.txt'));

    let closing: Promise<void> | null = null;
    const closed = backUp(() => {
      closing ??= cluster.close();
    });
    t.is(await outcomeOf(closed), 'RINGLET_CLOSED definite');
    await closing;
    t.deepEqual(fs.readdirSync(target), []);
  },
);

// A program may exit as soon as `close` has resolved.
test.serial(
  'closing the cluster during a backup leaves either a complete backup or an empty target',
  async (t) => {
    for (let roundCount = 1; ; roundCount *= 2) {
      const { cluster, host } = await openThreads(t, {
        nodes: 3,
        threads: 0,
        dataDir: quickFolder(t),
      });
      const target = quickFolder(t);
      let outcome = 'in progress';
      void outcomeOf(host.backUp(target, {})).then((end) => {
        outcome = end;
      });
      for (let round = 0; round < roundCount; round++) await setImmediate();
      await cluster.close();
      if (outcome === 'ok') break;
      t.is(outcome, 'RINGLET_CLOSED definite', `after ${roundCount} rounds`);
      t.deepEqual(fs.readdirSync(target), [], `after ${roundCount} rounds`);
    }
  },
);

test.serial(
  'a backup rejects a target directory that is not empty, and leaves it unchanged',
  async (t) => {
    const { host } = await openThreads(t, { nodes: 1, threads: 0 });
    const target = quickFolder(t);
    fs.writeFileSync(path.join(target, 'file'), '');
    await t.throwsAsync(host.backUp(target, {}), {
      code: 'RINGLET_DATADIR',
      message: `The backup target ${JSON.stringify(target)} is not empty. Choose a directory that is empty or does not exist yet. To restore a backup, use \`ringlet restore\`.`,
    });
    t.deepEqual(fs.readdirSync(target), ['file']);
  },
);

test.serial(
  'an incomplete backup cannot be opened, and an in-memory cluster cannot be backed up',
  async (t) => {
    const dataDir = quickFolder(t);
    const { cluster, host } = await openThreads(t, { ...options, dataDir });
    const target = quickFolder(t);
    await host.backUp(target, {});
    await cluster.close();
    fs.rmSync(path.join(target, 'cluster.json'));
    const half = openThreads(t, { ...options, dataDir: target });
    await t.throwsAsync(half, { code: 'RINGLET_STORE_CORRUPT', message: /cluster.json.*missing/ });

    const memory = await openThreads(t, { nodes: 1, durability: 'memory' });
    t.is(await outcomeOf(memory.host.backUp(target, {})), 'RINGLET_OPTION_INVALID definite');
  },
);
