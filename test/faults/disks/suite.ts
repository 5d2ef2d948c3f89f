/**
 * Runs a cluster on dedicated file systems, in a process that writes continuously
 * (`disk-writer.ts`). Each round injects a fault into one disk and heals it. The next round starts
 * when all data is on two disks again.
 */
import { execFile } from 'node:child_process';
import path from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import type { Prng } from '../../../lib/core/base/prng.ts';
import type { ClusterOptions } from '../../../lib/index.ts';
import { type FileSystem, MountedDisk } from '../../helpers/disks/mounted-disk.ts';
import { type WriterListener, WriterProcess } from '../../helpers/disks/writer-process.ts';
import { askUntil, WAIT_MS_MAX } from '../../helpers/runner/ask-until.ts';
import { DiskLedger } from './checker.ts';
import { type Fault, type FaultKind, faultKinds } from './fault-kinds.ts';

const commandFile = fileURLToPath(new URL('../../../lib/cli/main.ts', import.meta.url));

/** The maximum random time for which the process writes between two steps of a round. */
const LIFE_MS_MAX = 600;
/**
 * The time after a fault within which requests for all keys must succeed. A hung disk takes longest
 * to detect.
 */
const AWAY_MS_MAX = 20_000;
/**
 * A longer gap between heartbeats means that the main thread blocked on a disk. A disk stays frozen
 * for longer than this.
 */
const SILENT_MS_MAX = 4000;
const LOOK_MS = 100;

/**
 * Options that let restarted nodes catch up sooner. On a busy machine, admission control would
 * otherwise throttle anti-entropy.
 */
const quickOptions = { partitions: 16, background: { latencyMsMax: 2000 } };

export interface Setup {
  /** For each disk, the single-letter IDs of its nodes. */
  readonly layout: readonly string[];
  readonly system: FileSystem;
  readonly hasThreadPerDisk: boolean;
  /** True if the nodes' directories are the mount points themselves rather than subdirectories. */
  readonly isAtMountPoint: boolean;
}

/**
 * How the writer process stops before a new one opens the cluster, or `null` if it keeps running.
 */
export type Stop = 'kill' | 'close' | null;

export interface RoundPlan {
  readonly fault: Fault;
  readonly diskIndex: number;
  readonly stopBefore: Stop;
  /** How the writer stops while the disk is down. */
  readonly stopDuring: Stop;
  /**
   * How the writer stops right after the disk is healed, when its nodes may still be missing data.
   */
  readonly stopAfter: Stop;
  /** True if lost nodes are recreated with `ringlet recover` rather than `wipe`. */
  readonly usesRecover: boolean;
  /** The minimum duration of the fault. */
  readonly lastingMs: number;
}

export interface Round {
  readonly problems: readonly string[];
  /** The longest time during which a process was writing but no write was acknowledged. */
  readonly gapMs: number;
  /**
   * The time from the fault, or from the reopening after it, until requests for all keys had
   * succeeded. It is `null` if a frozen disk blocked the only node thread.
   */
  readonly probeMs: number | null;
}

export class DiskFaults implements WriterListener {
  readonly ledger = new DiskLedger();
  /** The timeline of the current round's steps and events. */
  story: string[] = [];
  private readonly setup: Setup;
  private readonly random: Prng;
  private readonly disks: readonly MountedDisk[];
  private readonly folders: readonly string[];
  private readonly rounds: string[] = [];
  private writer: WriterProcess | null = null;
  private writerCount = 0;
  private startMs = performance.now();
  /** The time of the last acknowledged write, or `null` while no process is writing. */
  private storedMs: number | null = null;
  private gapMs = 0;
  /** The time of the writer's last heartbeat, or `null` unless a disk is frozen. */
  private beatMs: number | null = null;

  constructor(setup: Setup, random: Prng) {
    this.setup = setup;
    this.random = random;
    this.disks = setup.layout.map(() => MountedDisk.mount(setup.system) ?? cannotMount());
    this.folders = this.disks.map((disk) =>
      path.join(disk.path, setup.isAtMountPoint ? '' : 'shop'),
    );
  }

  onStored(): void {
    if (this.storedMs === null) return;
    this.gapMs = Math.max(this.gapMs, performance.now() - this.storedMs);
    this.storedMs = performance.now();
  }

  onBeat(): void {
    if (this.beatMs === null) return;
    const silentMs = performance.now() - this.beatMs;
    this.beatMs += silentMs;
    if (silentMs > SILENT_MS_MAX)
      this.complain(`the program stood still for ${silentMs.toFixed()} ms`);
  }

  onNews(line: string): void {
    if (this.story.at(-1)?.endsWith(line)) return;
    this.story.push(`${(performance.now() - this.startMs).toFixed().padStart(6)} ${line}`);
  }

  private complain(problem: string): void {
    this.ledger.problems.push(problem);
  }

  /**
   * Injects one fault, heals it and checks the data.
   * @throws if the cluster stops making progress
   */
  async runRound(name: string, plan: RoundPlan): Promise<Round> {
    const kind: FaultKind = faultKinds[plan.fault];
    const disk = this.disks[plan.diskIndex]!;
    this.rounds.push(name);
    this.story = [];
    this.startMs = performance.now();
    this.gapMs = 0;
    if (this.writer === null) await this.start();
    await this.go();
    if (plan.fault === 'set-back') this.writer!.whileSuspended(() => disk.takeSnapshot());
    await this.askWithoutLoad('change');
    await this.live();
    await this.stop(plan.stopBefore);
    this.onNews(`the disk is ${plan.fault}`);
    const firstNews = this.story.length;
    kind.begin(disk, plan.stopBefore === null);
    const probeMs = await this.goWithout(plan, firstNews);
    await this.heal(plan);
    await this.stop(plan.stopAfter);
    if (plan.stopAfter !== null) await this.startAndGo();
    await this.ask('up');
    await this.askWithoutLoad('items');
    await this.ask('whole');
    await this.live();
    await this.check([name]);
    if (disk.strays.length > 0) this.complain(`the empty mount point has got ${disk.strays}`);
    return { problems: this.ledger.problems.splice(0), gapMs: this.gapMs, probeMs };
  }

  /**
   * Exercises the cluster while the disk is down.
   * @returns the value for {@link Round.probeMs}
   */
  private async goWithout(plan: RoundPlan, firstNews: number): Promise<number | null> {
    const isFrozen = plan.fault === 'frozen';
    const folder = this.folders[plan.diskIndex]!;
    if (plan.stopBefore !== null) await this.startAndGo();
    const startMs = performance.now();
    if (isFrozen) this.beatMs = startMs;
    const isStuck = isFrozen && plan.stopBefore === null && !this.setup.hasThreadPerDisk;
    if (!isStuck) await this.ask('probe');
    const probeMs = performance.now() - startMs;
    if (probeMs > AWAY_MS_MAX) this.complain(`requests failed for ${probeMs.toFixed()} ms`);
    const isNamed = () => this.story.slice(firstNews).some((line) => namesFolder(line, folder));
    while (!isNamed() && performance.now() < startMs + AWAY_MS_MAX) await setTimeout(LOOK_MS);
    if (!isNamed()) this.complain('no event names the folder');
    await this.live();
    if (plan.stopDuring !== null) {
      await this.stop(plan.stopDuring);
      await this.startAndGo();
      await this.ask('probe');
    }
    if (!isStuck) await this.askWithoutLoad('items', `read ${this.rounds.at(-1)}`, 'change');
    await setTimeout(Math.max(0, startMs + plan.lastingMs - performance.now()));
    this.onBeat();
    this.beatMs = null;
    return isStuck ? null : probeMs;
  }

  private async heal({ fault, diskIndex, stopBefore, usesRecover }: RoundPlan): Promise<void> {
    const { heal }: FaultKind = faultKinds[fault];
    const disk = this.disks[diskIndex]!;
    this.onNews('the disk is healed');
    if (heal !== null) {
      await askUntil(() =>
        setTimeout(LOOK_MS).then(() => heal(disk, stopBefore === null) !== false),
      );
    } else if (usesRecover) {
      await this.stop('close');
      const sound = this.folders.find((_, at) => at !== diskIndex)!;
      const parameters = ['--no-warnings', commandFile, 'recover', sound, '--yes'];
      const { stdout } = await promisify(execFile)(process.execPath, parameters, {
        timeout: WAIT_MS_MAX,
      });
      this.onNews(stdout.replaceAll(/\s+/g, ' '));
      await this.startAndGo();
    } else {
      await this.ask(['wipe', ...this.setup.layout[diskIndex]!].join(' '));
    }
  }

  private async check(rounds: readonly string[]): Promise<void> {
    await this.pause();
    await this.ask('items');
    for (const round of rounds) {
      await this.ask(`read ${round}`);
      await this.ask(`bucket ${round}`);
    }
  }

  /**
   * Pauses the load for commands that touch all items, because an item may have only one writer at
   * a time.
   */
  private async askWithoutLoad(...commands: string[]): Promise<void> {
    await this.pause();
    for (const command of commands) await this.ask(command);
    await this.go();
  }

  private async pause(): Promise<void> {
    await this.ask('pause');
    this.storedMs = null;
  }

  private async start(): Promise<void> {
    const { layout, hasThreadPerDisk } = this.setup;
    const nodes = layout.flatMap((ids, at) =>
      [...ids].map((id) => ({ id, folder: this.folders[at]! })),
    );
    const threads = hasThreadPerDisk ? layout.length : 1;
    const options: ClusterOptions = { nodes, threads, ...quickOptions };
    const name = `p${this.writerCount++}`;
    this.onNews(`${name} opens`);
    this.writer = new WriterProcess(
      { options, name, seed: this.random.uint32() },
      this.ledger,
      this,
    );
    await this.writer.open();
  }

  private async go(): Promise<void> {
    await this.ask(`go ${this.rounds.at(-1)}`);
    this.storedMs = performance.now();
  }

  private async startAndGo(): Promise<void> {
    await this.start();
    await this.go();
  }

  private async stop(how: Stop): Promise<void> {
    if (how === null) return;
    this.onNews(how);
    this.storedMs = null;
    await this.writer![how]();
  }

  private live(): Promise<void> {
    return setTimeout(LOOK_MS + this.random.int(LIFE_MS_MAX));
  }

  private async ask(command: string): Promise<void> {
    this.onNews(command);
    await this.writer!.ask(command);
  }

  /** Checks the data of all rounds again, closes the cluster, and returns the problems found. */
  async close(): Promise<readonly string[]> {
    await this.check(this.rounds);
    await this.stop('close');
    return this.ledger.problems.splice(0);
  }

  /** Kills the writer process, whatever its state, and removes the disks. */
  async end(): Promise<void> {
    for (const disk of this.disks) disk.thaw();
    await this.writer?.kill();
    for (const disk of this.disks) disk.remove();
  }
}

/**
 * Returns true if the line is an event that reports a problem with this directory or a store in it.
 */
function namesFolder(line: string, folder: string): boolean {
  const isOfTrouble =
    /"type":"(folder|store)"/.test(line) && !/"status":"(ok|shared|recovered)"/.test(line);
  return isOfTrouble && line.includes(folder);
}

function cannotMount(): never {
  throw new Error('cannot mount another disk');
}
