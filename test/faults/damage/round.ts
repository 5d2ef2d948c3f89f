/**
 * One round of the fault matrix. It copies a template, injects the fault at its moment, and reads
 * and writes. It then restarts the cluster, and runs `ringlet recover` only if reads still fail.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import Database from 'better-sqlite3';
import { Prng } from '../../../lib/core/base/prng.ts';
import { type Cluster, type ClusterOptions, isRingletError } from '../../../lib/index.ts';
import { copyLiveDirectory } from '../../helpers/store/live-copy.ts';
import { convertToPartitionOrder } from '../../helpers/store/partition-order.ts';
import { PAUSE_MS_MAX, SHORT_IDLE_MS, SMALL_BUDGET_BYTES } from '../supervisor/small-budget.ts';
import { type Case, isFileFault, isLog, isPage, isPermanent } from './cases.ts';
import { FileInjector } from './file-injector.ts';
import { Injector } from './injector.ts';
import { ids, openCluster, writeItem } from './items.ts';
import { Ledger } from './ledger.ts';
import { attempt, checkExport, describeFailures, type FailedRead, readAll } from './reads.ts';
import { previewAndRecover } from './recovery.ts';
import { nodeIdsOf } from './store-layout.ts';
import { keepOnlyPinnedWals, LAGGING_NODE, type Template } from './templates.ts';

/** The time that the cluster gets to heal. It exceeds the longest backoff between restarts. */
const HEALING_MS_MAX = 40_000;
const POLL_MS = 100;
/** The approximate duration of opening, closing or backing up a cluster. */
const OPERATION_MS = 15;
const WRITE_COUNT = 12;
const KILLED_WRITER = fileURLToPath(new URL('./killed-writer.ts', import.meta.url));

export interface RoundPlan {
  readonly case: Case;
  readonly seed: number;
  readonly directory: string;
}

export interface RoundObserver {
  trace(line: string): void;
  count(name: string): void;
}

/** Shuffles the nodes. Those that share a partition with a lagging node usually come first. */
function faultOrderOf({ nodeCount, isLagging, replicaNodes }: Template, random: Prng): string[] {
  const nodes = random.shuffle(nodeIdsOf(nodeCount));
  if (!isLagging || random.chance(0.3)) return nodes;
  const shared = random.pick(replicaNodes.filter((ids) => ids.includes(LAGGING_NODE)));
  return [
    ...new Set([...nodes.filter((id) => id !== LAGGING_NODE && shared.includes(id)), ...nodes]),
  ];
}

export class Round {
  private readonly case: Case;
  private readonly dataDir: string;
  private readonly random: Prng;
  private readonly observer: RoundObserver;
  private readonly ledger: Ledger;
  private readonly injector: Injector | FileInjector;
  private readonly options: ClusterOptions;
  private readonly unwritten: Set<number>;
  /** The length of the round's idle period, or 0 if it has none. */
  private readonly pauseMs: number;
  /** True once a repair has confirmed that the files are intact. */
  private isRepaired = false;

  constructor(plan: RoundPlan, templates: readonly Template[], observer: RoundObserver) {
    const { place, moment, nodeCount } = plan.case;
    const random = new Prng(plan.seed);
    const dataDir = path.join(plan.directory, 'data');
    const needsOldWal = place === 'SQLite WAL' && (moment === 'closed' || moment === 'opening');
    // A lost write needs the saved Merkle trees, and the page numbers of the older file.
    const isLostWrite = plan.case.fault === 'lost write';
    const template = random.pick(
      templates.filter(
        (one) =>
          one.nodeCount === nodeCount &&
          (one.hasCrashed || !isLog(place)) &&
          !(one.hasCrashed && isLostWrite) &&
          !(one.isLagging && needsOldWal) &&
          // On five nodes, a loss matters most if the remaining replica has missed writes.
          (one.isLagging || needsOldWal || nodeCount < 5),
      ),
    );
    fs.cpSync(template.directory, dataDir, { recursive: true });
    if (needsOldWal && random.chance(0.3)) keepOnlyPinnedWals(dataDir);
    // Opening migrates the files, which needs space and leaves nothing of their SQLite WALs.
    const mayBeOld = moment === 'closed' && !needsOldWal && plan.case.fault !== 'full disk';
    if (mayBeOld && !isLostWrite && new Prng(plan.seed).split('format').chance(0.5)) {
      for (const id of nodeIdsOf(nodeCount))
        convertToPartitionOrder(
          path.join(dataDir, `${id}.db`),
          path.join(dataDir, `marks/${id}.mark`),
        );
      observer.count('rounds with files in partition order');
      observer.trace('the files are in partition order');
    }
    this.case = plan.case;
    this.dataDir = dataDir;
    this.random = random;
    this.observer = observer;
    this.ledger = new Ledger(template);
    this.unwritten = new Set(random.shuffle(ids));
    const injection = {
      case: plan.case,
      dataDir,
      nodes: faultOrderOf(template, random.split('nodes')),
      random: random.split('fault'),
      ledger: this.ledger,
      trace: observer.trace,
    };
    this.injector = isFileFault(plan.case)
      ? new FileInjector(injection, template.olderDirectories)
      : new Injector(injection, template.olderDirectories.at(-1)!);
    // The injector can parse the files of running nodes only if those run on its own thread.
    const threads = moment === 'closed' ? 1 : 0;
    // The ledger cannot track records that a flush moves through an unreadable block.
    const mayFlush = plan.case.fault !== 'unreadable block';
    // A small write buffer makes the nodes flush and checkpoint during the fault.
    const limits = mayFlush && random.chance(0.5) ? { bufferCountMax: 32 } : {};
    const budgetRandom = new Prng(plan.seed).split('budget');
    const hasSmallBudget = budgetRandom.chance(0.5);
    // The place must still exist when the fault is injected.
    const keepsPlace = moment === 'closed' || !(isLog(place) || place === 'free list page');
    const becomesIdle = hasSmallBudget && keepsPlace && mayFlush;
    this.pauseMs = becomesIdle ? SHORT_IDLE_MS + budgetRandom.int(PAUSE_MS_MAX) : 0;
    this.options = {
      dataDir,
      threads,
      limits: { ...limits, ...(hasSmallBudget && { memoryBytesMax: SMALL_BUDGET_BYTES }) },
      ...(becomesIdle && { background: { idleMs: SHORT_IDLE_MS } }),
      readCache: random.chance(0.7),
      flushOnClose: new Prng(plan.seed).split('close').chance(0.75),
      requestTimeoutMs: 10_000,
    };
    observer.trace(
      `template ${path.basename(template.directory)}, ${JSON.stringify(this.options)}`,
    );
  }

  /** @throws at the first problem, without closing the cluster */
  async run(): Promise<void> {
    using injector = this.injector;
    await this.runFault();
    if (!isPermanent(this.case)) injector.clear();
    injector.reassess();
    if (!(await this.restart())) {
      await this.recover();
      await this.restart();
    }
    const [silent] = this.ledger.unreportedNodes;
    if (silent !== undefined) throw new Error(`node ${silent} has not reported its lost commits`);
    if (!injector.hasTakenEffect) this.observer.count('rounds whose fault had no effect');
    if (this.ledger.lost.size > 0) this.observer.count('rounds that hit every replica of a write');
  }

  private async runFault(): Promise<void> {
    const { moment, fault } = this.case;
    const isClosed = moment === 'closed' || moment === 'killed';
    if (moment === 'killed') await this.commitAndKill();
    if (isClosed) this.injector.inject();
    const cluster = await (moment === 'opening' ? this.injectDuring(this.open()) : this.open());
    if (cluster === null) {
      if (fault === 'full disk') throw new Error('the cluster does not open on a full disk');
      return;
    }
    // Until the loss is detected, the stale replica and a lagging one can form a quorum.
    if (fault === 'lost write') await this.awaitRepair(cluster);
    if (!isClosed && moment !== 'opening') await this.writeBeforeFault(cluster);
    if (moment === 'crash') return this.crash(cluster);
    if (moment === 'serving') this.injector.inject();
    if (moment === 'backup') await this.backUp(cluster);
    if (moment === 'closing') await this.closeDuringFault(cluster);
    else await this.serve(cluster);
    if (fault !== 'full disk' || moment !== 'closing') return;
    const reopened = await this.open();
    if (reopened === null) throw new Error('the cluster does not reopen on a full disk');
    await this.serve(reopened);
  }

  /** Commits a transaction in another process, which is killed before it stores the items. */
  private async commitAndKill(): Promise<void> {
    const { dataDir, ledger } = this;
    const writes: [id: number, version: number][] = [];
    for (const [index, id] of [...this.unwritten].slice(0, WRITE_COUNT).entries()) {
      this.unwritten.delete(id);
      await ledger.write(id, index % 3 === 1, async (version) => void writes.push([id, version]));
    }
    const child = spawn(process.execPath, [KILLED_WRITER, dataDir, JSON.stringify(writes)], {
      stdio: ['ignore', 'ignore', 'inherit'],
    });
    const [status, signal] = await once(child, 'exit');
    if (signal !== 'SIGKILL') throw new Error(`the writer exited with status ${status}`);
    this.observer.trace(`killed after a commit of ${writes.map(([id]) => id).join(', ')}`);
    // A process that uses no map moves the intent from the logs to the database files, and does not replay it.
    if (this.case.place === 'intent') await (await openCluster({ dataDir })).close();
  }

  /** Before files are replaced, an intact node may miss these writes. */
  private async writeBeforeFault(cluster: Cluster): Promise<void> {
    const { injector, random } = this;
    if (!(injector instanceof FileInjector)) return this.write(cluster);
    // Without a flush, nothing makes SQLite read the replaced pages.
    if (random.chance(0.4)) return;
    injector.takeCopy();
    const lagging = random.chance(0.5) ? injector.intactNodes[0] : undefined;
    if (lagging !== undefined) await cluster.node(lagging).kill();
    await this.write(cluster);
    if (lagging !== undefined) await cluster.node(lagging).restart();
  }

  /** Leaves the files as a process does that is killed right after the fault. */
  private async crash(cluster: Cluster): Promise<void> {
    const { dataDir } = this;
    const crashed = `${dataDir}-crashed`;
    this.injector.inject();
    await copyLiveDirectory(dataDir, crashed);
    await this.close(cluster);
    fs.copyFileSync(path.join(dataDir, 'ringlet.lock'), path.join(crashed, 'ringlet.lock'));
    fs.rmSync(dataDir, { recursive: true });
    fs.renameSync(crashed, dataDir);
  }

  private closeDuringFault(cluster: Cluster): Promise<void> {
    if (!isFileFault(this.case)) return this.injectDuring(this.close(cluster));
    // A file that is replaced after its store has closed is the case of the moment `closed`.
    this.injector.inject();
    return this.close(cluster);
  }

  private async injectDuring<Result>(operation: Promise<Result>): Promise<Result> {
    const { place, moment } = this.case;
    const isAboutToBeDeleted = moment === 'closing' && isLog(place);
    if (!isAboutToBeDeleted) await Promise.race([operation, sleep(this.random.int(OPERATION_MS))]);
    this.injector.inject();
    return operation;
  }

  /** Uses the cluster during the fault, waits for it to heal, and then closes or crashes it. */
  private async serve(cluster: Cluster): Promise<void> {
    const isCrashing = this.random.chance(isLog(this.case.place) ? 0.7 : 0.2);
    if (this.random.chance(0.5)) await readAll(cluster, this.ledger, this.random.chance(0.5));
    await this.write(cluster);
    if (this.pauseMs > 0) {
      this.observer.count('idle periods');
      await sleep(this.pauseMs);
    }
    if (this.case.fault === 'full disk') {
      await this.awaitReads(cluster, 'on a full disk', true);
      await this.heal(() => checkExport(cluster, this.ledger));
      this.injector.clear();
    }
    await this.awaitReads(cluster, 'without a restart');
    if (!isPermanent(this.case)) await this.awaitRepair(cluster);
    else if (isPage(this.case.place) && this.ledger.mustServeAll && this.random.chance(0.3)) {
      await this.awaitRepair(cluster);
      // A flush can still move records into a block that is unreadable but unused.
      this.isRepaired = this.case.fault !== 'unreadable block';
    }
    if (isCrashing)
      await Promise.all(cluster.nodeIds.map((id) => attempt(cluster.node(id).kill())));
    await this.close(cluster);
  }

  /** Returns true if the cluster opens and serves every read. */
  private async restart(): Promise<boolean> {
    const cluster = await this.open();
    if (cluster === null) {
      if (this.ledger.mustOpen) throw new Error('the cluster does not open');
      return false;
    }
    await this.awaitReads(cluster, 'after a restart');
    // Anti-entropy must not spread the damage or hide it.
    if (this.ledger.mustServeAll) await this.awaitRepair(cluster);
    else await attempt(cluster.repair());
    const failures = await this.awaitReads(cluster, 'after a repair');
    if (
      this.isRepaired &&
      cluster.events.recent.some((one) => one.type === 'store' && one.status === 'salvaged')
    )
      throw new Error('a file was still corrupt after a complete repair');
    await this.close(cluster);
    return failures.length === 0 && !this.ledger.hasForeignFile;
  }

  private async recover(): Promise<void> {
    const { trace, count } = this.observer;
    count('rounds that needed `recover`');
    count(`rounds that needed \`recover\`, ${this.case.place}`);
    this.ledger.acceptLoss(await previewAndRecover(this.dataDir, trace));
  }

  private async backUp(cluster: Cluster): Promise<void> {
    const dataDir = path.join(this.dataDir, '../backup');
    const result = await this.injectDuring(attempt(cluster.backup(dataDir)));
    this.observer.count(`backups that ${isRingletError(result) ? 'failed' : 'succeeded'}`);
    this.observer.trace(`backup: ${isRingletError(result) ? result.message : 'succeeded'}`);
    if (isRingletError(result)) return;
    const backup = await openCluster({ dataDir, create: false, requestTimeoutMs: HEALING_MS_MAX });
    const failures = await readAll(backup, this.ledger, false);
    if (failures.length > 0) throw new Error(`in the backup, ${describeFailures(failures)}`);
    await backup.close();
    for (const name of fs.readdirSync(dataDir)) {
      if (name.includes('.corrupt')) throw new Error(`opening the backup has produced ${name}`);
      if (!name.endsWith('.db')) continue;
      const database = new Database(path.join(dataDir, name));
      const verdict = database.pragma('integrity_check', { simple: true });
      database.close();
      if (verdict !== 'ok') throw new Error(`${name} of the backup is corrupt: ${verdict}`);
    }
  }

  /** Overwrites and deletes items, including some that the fault has hit. */
  private async write(cluster: Cluster): Promise<void> {
    const hit = [...this.injector.hitIds.intersection(this.unwritten)];
    const chosen = [
      ...new Set([...hit.slice(0, Math.min(3, hit.length >> 1)), ...this.unwritten]),
    ].slice(0, WRITE_COUNT);
    const writes = chosen.map((id, index) => {
      this.unwritten.delete(id);
      return attempt(
        this.ledger.write(id, index % 3 === 1, (version) => writeItem(cluster, id, version)),
      );
    });
    const errors = await Promise.all(writes);
    this.observer.trace(
      `writes: ${chosen.map((id, index) => `${id} ${errors[index]?.code ?? 'ok'}`).join(', ')}`,
    );
  }

  /** Reads until only the failures that the damage justifies are left, and returns those. */
  private async awaitReads(
    cluster: Cluster,
    when: string,
    isDiskFull = false,
  ): Promise<FailedRead[]> {
    const startsWithListings = this.random.chance(0.5);
    let failures: FailedRead[] = [];
    await this.heal(async () => {
      failures = await readAll(cluster, this.ledger, startsWithListings);
      // A get must first settle a write whose outcome is unknown, which needs space.
      const required = failures.filter(
        ({ id, isRequired }) =>
          isRequired && !(isDiskFull && id !== null && this.ledger.isInDoubt(id)),
      );
      return required.length === 0 ? null : `${when}, ${describeFailures(required)}`;
    });
    this.observer.trace(
      `${when}, ${failures.length === 0 ? 'all reads succeed' : describeFailures(failures)}`,
    );
    return failures;
  }

  private awaitRepair(cluster: Cluster): Promise<void> {
    return this.heal(async () => {
      const down = cluster.nodeIds.find((id) => !cluster.node(id).isUp);
      if (down !== undefined) return `node ${down} stays down`;
      const result = await attempt(cluster.repair());
      if (isRingletError(result)) return `the repair fails: ${result.message}`;
      return result.isComplete ? null : `the repair is incomplete: ${JSON.stringify(result)}`;
    });
  }

  private async heal(findProblem: () => Promise<string | null>): Promise<void> {
    // Only idle time counts, so that a busy machine does not fail the round.
    const idleMs = (): number => performance.eventLoopUtilization().idle;
    const endMs = idleMs() + HEALING_MS_MAX;
    for (let pauseMs = POLL_MS; ; pauseMs *= 1.5) {
      const problem = await findProblem();
      if (problem === null) return;
      if (idleMs() > endMs) throw new Error(problem);
      await sleep(Math.min(pauseMs, endMs - idleMs() + POLL_MS));
    }
  }

  private async open(): Promise<Cluster | null> {
    const { trace } = this.observer;
    const cluster = await attempt(openCluster(this.options));
    trace(isRingletError(cluster) ? `open: ${cluster.code}: ${cluster.message}` : 'opened');
    if (isRingletError(cluster, 'RINGLET_DATADIR_LOCKED') && this.case.place !== 'lock file')
      throw cluster;
    if (isRingletError(cluster)) return null;
    const traceEvent = (event: { node?: string; status?: string; type: string }): void => {
      trace(JSON.stringify(event));
      if (event.status === 'rolled-back' || event.status === 'quarantined')
        this.ledger.unreportedNodes.delete(event.node!);
    };
    cluster.events.recent
      .filter(({ type }) => type === 'store' || type === 'down')
      .forEach(traceEvent);
    cluster.events.on('store', traceEvent);
    cluster.events.on('down', traceEvent);
    return cluster;
  }

  private async close(cluster: Cluster): Promise<void> {
    const error = await attempt(cluster.close());
    this.observer.trace(error ? `close: ${error.code}: ${error.message}` : 'closed');
  }
}
