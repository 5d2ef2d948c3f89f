/**
 * Runs a workload on dedicated file systems. Each round injects a fault into one disk and heals it,
 * and ends when all data is on two disks again. The cluster must stay available, report the disk in
 * an event, never block a main thread, and never write into an empty mount point.
 */
import { execFile } from 'node:child_process';
import path from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { MountedDisk } from '../../helpers/disks/mounted-disk.ts';
import type { Entry } from '../supervisor/ack-log.ts';
import type { Scenario } from '../supervisor/suite.ts';
import type { Supervisor } from '../supervisor/supervisor.ts';
import { type FaultKind, faultKinds } from './fault-kinds.ts';
import {
  type DiskOptions,
  describePlan,
  describeSetup,
  diskSchedule,
  drawPlan,
  drawSetup,
  type RoundPlan,
  type Setup,
  type Stop,
} from './schedule.ts';

const commandFile = fileURLToPath(new URL('../../../lib/cli/main.ts', import.meta.url));

/** The maximum random time for which the process writes between two steps of a round. */
const LIFE_MS_MAX = 600;
/**
 * The net time after a fault within which requests for all keys must succeed. A hung disk takes longest
 * to detect.
 */
const OUTAGE_MS_MAX = 20_000;
/**
 * More net time between heartbeats means that the main thread blocked on a disk. A disk stays frozen
 * for longer than this.
 */
const BLOCKED_MS_MAX = 4000;
const POLL_MS = 100;

/**
 * Options that let restarted nodes catch up sooner. On a busy machine, admission control would
 * otherwise throttle anti-entropy.
 */
const quickOptions = { partitions: 16, background: { latencyMsMax: 2000 } };

/**
 * A workload serves `go`, `pause`, `close` and the commands of `clusterCommands`. It lists its own
 * commands for each stage of a round here. They run while the load is paused.
 */
interface DiskWorkload {
  readonly processCount: number;
  readonly beforeFault: readonly string[];
  duringFault(round: number): readonly string[];
  /** These run when the nodes are up again, but may still be missing data. */
  readonly afterFault: readonly string[];
}

export class DiskFaults {
  readonly faults: Scenario['faults'];
  private readonly run: Supervisor;
  private readonly workload: DiskWorkload;
  private readonly setup: Setup;
  private readonly disks: readonly MountedDisk[];
  private readonly folders: readonly string[];
  /** The time of each process's last heartbeat. It is empty unless a disk is frozen. */
  private readonly beatsMs = new Map<string, number>();
  /** The cluster's events since the last fault. */
  private events: string[] = [];
  private round = 0;
  /** The time of the last acknowledged write, or `null` while the load is paused. */
  private storedMs: number | null = null;
  private stallMs = 0;

  constructor(run: Supervisor, options: DiskOptions, index: number, workload: DiskWorkload) {
    const setup = drawSetup(index, run.random);
    const length = diskSchedule.roundsPerCluster;
    const plans = Array.from({ length }, (_, at) =>
      drawPlan(index * length + at, setup, options, run.random),
    );
    this.run = run;
    this.workload = workload;
    this.setup = setup;
    this.disks = setup.layout.map(() =>
      run.resources.adopt(MountedDisk.mount(setup.system) ?? cannotMount(), (disk) =>
        disk.remove(),
      ),
    );
    this.folders = this.disks.map((disk) =>
      path.join(disk.path, setup.isAtMountPoint ? '' : 'shop'),
    );
    this.faults = (round) => {
      const plan = plans[round % length]!;
      return { name: describePlan(plan, setup), inject: () => this.inject(round, plan) };
    };
    run.listeners.push((entry) => this.onEntry(entry));
    run.report.print(describeSetup(setup));
  }

  private onEntry({ process, text, wallMs }: Entry): void {
    if (text === 'beat') this.onBeat(process, wallMs);
    else if (/^(event|failed) /.test(text)) {
      this.events.push(text);
      this.run.report.trace(`${process} ${text}`);
    } else if (/\bstored\b/.test(text)) {
      this.run.report.count('acknowledged writes');
      this.stallMs = Math.max(this.stallMs, wallMs - (this.storedMs ?? wallMs));
      this.storedMs &&= wallMs;
    }
  }

  private onBeat(process: string, wallMs: number): void {
    if (!this.beatsMs.has(process)) return;
    const lastMs = this.beatsMs.get(process)!;
    this.beatsMs.set(process, wallMs);
    if (wallMs - lastMs <= BLOCKED_MS_MAX) return;
    const pid = this.run.children.find(({ name }) => name === process)?.pid;
    const gapMs = this.run.clock.between(lastMs, wallMs, ({ threadId }) => threadId === pid);
    if (gapMs > BLOCKED_MS_MAX) this.run.report.fail(`${process} was blocked for ${gapMs} ms`);
  }

  private async inject(round: number, plan: RoundPlan): Promise<void> {
    const { run, workload } = this;
    const kind: FaultKind = faultKinds[plan.fault];
    const disk = this.disks[plan.diskIndex]!;
    this.round = round;
    this.stallMs = 0;
    await (run.children.length === 0 ? this.start() : this.ask(`go r${round}`));
    if (plan.fault === 'set-back') {
      for (const child of run.children) child.signal('SIGSTOP');
      disk.takeSnapshot();
      for (const child of run.children) child.signal('SIGCONT');
    }
    await this.askWithoutLoad(workload.beforeFault);
    await this.runLoad();
    await this.stop(plan.stopBefore);
    run.report.trace(`injecting the fault "${plan.fault}"`);
    this.events = [];
    kind.begin(disk, plan.stopBefore === null);
    await this.runDegraded(plan);
    await this.heal(plan);
    await this.restart(plan.stopAfter, plan);
    await this.ask('up');
    await this.askWithoutLoad(workload.afterFault);
    await this.ask('replicated');
    await this.runLoad();
    run.report.fail(disk.strays.map((name) => `${name} was created in the empty mount point`));
    const threads = this.blocksAllNodes(plan) ? ' with one thread' : '';
    run.report.time(`${plan.fault}${threads}, longest write stall`, this.stallMs);
  }

  private blocksAllNodes({ fault, stopBefore }: RoundPlan): boolean {
    return fault === 'frozen' && stopBefore === null && !this.setup.hasThreadPerDisk;
  }

  /** Exercises the cluster while the disk is down. */
  private async runDegraded(plan: RoundPlan): Promise<void> {
    const { report } = this.run;
    const folder = this.folders[plan.diskIndex]!;
    const isAvailable = !this.blocksAllNodes(plan);
    if (plan.stopBefore !== null) await this.start();
    const startMs = performance.now();
    const elapsedMs = () => Math.round(performance.now() - startMs);
    const isOverdue = this.run.clock.deadline(OUTAGE_MS_MAX);
    if (plan.fault === 'frozen') {
      for (const { name } of this.run.children) this.beatsMs.set(name, Date.now());
    }
    if (isAvailable) {
      await this.ask('probe');
      report.time(`${plan.fault}, time until all keys are available`, elapsedMs());
      if (isOverdue()) report.fail(`requests failed for ${elapsedMs()} ms`);
    }
    const isReported = () => this.events.some((line) => reportsFolder(line, folder));
    await this.run.until(() => isReported() || isOverdue(), 'an event', POLL_MS);
    if (!isReported()) report.fail(`no event reported the failure of ${folder}`);
    await this.runLoad();
    await this.restart(plan.stopDuring, plan);
    if (plan.stopDuring !== null) await this.ask('probe');
    if (isAvailable) await this.askWithoutLoad(this.workload.duringFault(this.round));
    await setTimeout(Math.max(0, plan.lastingMs - elapsedMs()));
    // Heartbeats that this process has not read yet must not count as a gap.
    const endMs = Date.now();
    this.run.readLog();
    for (const name of this.beatsMs.keys()) this.onBeat(name, endMs);
    this.beatsMs.clear();
  }

  private async heal(plan: RoundPlan): Promise<void> {
    const { heal }: FaultKind = faultKinds[plan.fault];
    const { run } = this;
    run.report.trace('healing the disk');
    if (heal !== null) {
      const isHealed = () => heal(this.disks[plan.diskIndex]!, plan.stopBefore === null) !== false;
      await setTimeout(POLL_MS);
      if (isHealed()) return;
      if (this.workload.processCount > 1) {
        // A client that connected through a socket on the disk keeps it busy (`docs/operating.md`).
        const host = await run.findHost(this.healthyFolder(plan));
        await this.stop(
          'close',
          run.children.filter((child) => child !== host),
        );
        await this.start();
      }
      await run.until(isHealed, 'the cluster to close its files on the failed disk', POLL_MS);
    } else if (plan.usesRecover) {
      await this.stop('close');
      const words = ['--no-warnings', commandFile, 'recover', this.healthyFolder(plan), '--yes'];
      const recovery = promisify(execFile)(process.execPath, words);
      run.resources.defer(() => void recovery.child.kill('SIGKILL'));
      const { stdout } = await run.wait(recovery, '`ringlet recover` to finish');
      run.report.trace(stdout.replaceAll(/\s+/g, ' '));
      await this.start();
    } else {
      await run.children[0]!.ask(['wipe', ...this.setup.layout[plan.diskIndex]!].join(' '));
    }
  }

  private healthyFolder({ diskIndex }: RoundPlan): string {
    return this.folders.find((_, at) => at !== diskIndex)!;
  }

  /** Runs the commands in order, each in all processes. */
  async ask(...commands: string[]): Promise<void> {
    for (const command of commands) {
      this.run.report.trace(command);
      await this.run.askAll(command);
      if (command === 'pause') this.storedMs = null;
      if (command.startsWith('go ')) this.storedMs = Date.now();
    }
  }

  private askWithoutLoad(commands: readonly string[]): Promise<void> {
    return this.ask('pause', ...commands, `go r${this.round}`);
  }

  private runLoad(): Promise<void> {
    return setTimeout(POLL_MS + this.run.random.int(LIFE_MS_MAX));
  }

  /** Starts the processes that are missing, and their load. */
  private async start(): Promise<void> {
    const { layout, hasThreadPerDisk } = this.setup;
    const { processCount } = this.workload;
    const nodes = layout.flatMap((ids, at) =>
      [...ids].map((id) => ({ id, folder: this.folders[at]! })),
    );
    const threads = hasThreadPerDisk ? layout.length : 1;
    const options = { nodes, threads, shared: processCount > 1, ...quickOptions };
    this.run.report.trace('open');
    const started = await this.run.spawnUpTo(processCount, { options, hasDiskFaults: true });
    await this.run.askAll(`go r${this.round}`, started);
    this.storedMs = Date.now();
  }

  async stop(how: Stop, children = this.run.children): Promise<void> {
    if (how === null) return;
    this.run.report.trace(`${how} ${children.map(({ name }) => name).join(', ')}`);
    this.storedMs = null;
    await Promise.all(children.map((child) => child.stop(how)));
  }

  /** Replaces the host process. If there are other processes, this causes a failover. */
  private async restart(how: Stop, plan: RoundPlan): Promise<void> {
    if (how === null) return;
    await this.stop(how, [await this.run.findHost(this.healthyFolder(plan))]);
    await this.start();
  }
}

/**
 * Returns true if the line is an event that reports a problem with this directory or a store in it.
 */
function reportsFolder(line: string, folder: string): boolean {
  const isProblem =
    /"type":"(folder|store)"/.test(line) && !/"status":"(ok|shared|recovered)"/.test(line);
  return isProblem && line.includes(folder);
}

function cannotMount(): never {
  throw new Error('cannot mount another disk');
}
