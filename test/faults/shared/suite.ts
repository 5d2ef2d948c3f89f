/**
 * Runs processes (`shared-writer.ts`) that share a data directory, some of them in containers. In
 * each round, faults are injected into the host process while all processes write, and a new
 * process opens the directory. While a host is killed and replaced, one client process is blocked with
 * an item in its cache. After each round, the host changes another such item, and every process reads
 * the data back.
 */
import fs from 'node:fs';
import path from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { isDeepStrictEqual } from 'node:util';
import type { Prng } from '../../../lib/core/base/prng.ts';
import { Cluster } from '../../../lib/index.ts';
import { findOwner } from '../../../workers/directory/directory-lock.ts';
import { LOCK_FILE } from '../../../workers/directory/directory-names.ts';
import { SOCKET_FILE } from '../../../workers/directory/socket-path.ts';
import { statusOf } from '../../../workers/system/processes.ts';
import { inContainer } from '../../helpers/shared/containers.ts';
import { FILLED_MAP, type Lists, SharedLog } from '../lists/list-checker.ts';
import { answerOf, ask, loadWriter, type WriterProcess } from '../supervisor/child.ts';

/**
 * The library that the processes load: the source files, or the built package, which loads faster.
 */
const libraries = { sources: '../../../lib/index.ts', built: '../../../dist/lib/index.js' };

const childFile = fileURLToPath(new URL('./workload.ts', import.meta.url));

/** The maximum time for which the processes write before a kill, and again after it. */
const LIFE_MS_MAX = 300;

/**
 * The maximum suspension, which is longer than a new process waits for signs of a live lock owner.
 */
const SUSPENDED_MS_MAX = 2500;

/** The polling interval for checking which processes have the nodes' files open. */
const LOOK_MS = 50;

/**
 * The faults that can hit the host process, in injection order. With `intruder`, the new process
 * first tries to open the directory exclusively.
 */
const allFaults = ['copied', 'suspended', 'no socket', 'no lock', 'intruder', 'killed'] as const;
export type Fault = (typeof allFaults)[number];

interface Writer extends WriterProcess {
  readonly isContained: boolean;
  /** The writer's PID in this process's namespace. */
  readonly pid: number;
}

/** The results of a round. */
export interface Round {
  readonly problems: readonly string[];
  /** True if the host process was in a container. */
  readonly wasContained: boolean;
  /**
   * The time from the end of the faults until the first process got a response. `lastMs` is the
   * time until all had one.
   */
  readonly firstMs: number;
  readonly lastMs: number;
}

export class SharedKills {
  readonly log = new SharedLog();
  private readonly dataDir: string;
  private readonly random: Prng;
  private readonly itemCount: number;
  private readonly entry: string;
  private writers: Writer[] = [];
  private problems: string[] = [];
  private writerCount = 0;

  /**
   * Creates and fills the data directory, and starts the processes. Each container runs one
   * additional process.
   */
  static async open(
    dataDir: string,
    random: Prng,
    { processes = 4, containers = 0, items = 100, isBuilt = false } = {},
  ): Promise<SharedKills> {
    await using cluster = await Cluster.open({ dataDir });
    const entries = Array.from({ length: items }, (_, index) => [`${index}`, index] as const);
    await cluster.map<number>(FILLED_MAP).setMany(entries);
    await cluster.close();
    const kills = new SharedKills(
      dataDir,
      random,
      items,
      isBuilt ? libraries.built : libraries.sources,
    );
    const start = async (index: number) => kills.enter(await kills.load(index >= processes));
    await Promise.all(Array.from({ length: processes + containers }, (_, index) => start(index)));
    return kills;
  }

  private constructor(dataDir: string, random: Prng, itemCount: number, entry: string) {
    this.entry = entry;
    this.dataDir = dataDir;
    this.random = random;
    this.itemCount = itemCount;
  }

  /**
   * Starts a process without opening the directory yet, because loading takes longer than some
   * faults last.
   */
  private async load(isContained: boolean): Promise<Writer> {
    const name = `${isContained ? 'c' : 'p'}${this.writerCount++}`;
    const { dataDir, itemCount, entry } = this;
    const parameters = [dataDir, name, this.random.uint32(), itemCount, entry].map(String);
    const writer = await loadWriter(childFile, name, parameters, {
      launcher: isContained ? inContainer : [],
      note: (line) => this.log.note(line),
      onProblem: (problem) => this.problems.push(problem),
    });
    const pid = isContained ? childOf(writer.process.pid!) : writer.process.pid!;
    return { ...writer, isContained, pid };
  }

  private async enter(writer: Writer): Promise<void> {
    await ask(writer, 'open', 'open');
    this.writers.push(writer);
  }

  private async kill(writer: Writer): Promise<void> {
    this.writers = this.writers.filter((other) => other !== writer);
    await writer.kill(writer.pid);
  }

  private async askAll(command: string, answer: string): Promise<string[]> {
    return Promise.all(this.writers.map((writer) => ask(writer, command, answer)));
  }

  /** Picks a random non-empty combination of faults. */
  drawFaults(mustKill: boolean): readonly Fault[] {
    const faults = allFaults.filter(
      (fault) => this.random.int(2) === 0 || (mustKill && fault === 'killed'),
    );
    return faults.length > 0 ? faults : ['killed'];
  }

  /**
   * Injects faults into the host while all processes write. A new process replaces the host or, if
   * the host survives, a client process.
   */
  async runRound(round: number, faults: readonly Fault[]): Promise<Round> {
    const name = `r${round}`;
    const host = this.findHost();
    const others = this.writers.filter((writer) => writer !== host);
    const leaving = faults.includes('killed') ? host : this.random.pick(others);
    const newcomer = await this.load(leaving.isContained);
    const looking = new AbortController();
    const looks = this.lookForTwo([...this.writers, newcomer], looking.signal);
    const blocked = leaving === host ? this.random.pick(others) : null;
    if (blocked !== null) await ask(blocked, `block ${name}`, 'blocked');
    const running = () => this.writers.filter((writer) => writer !== blocked);
    for (const { process } of running()) process.send(`go ${name}`);
    await setTimeout(this.random.int(LIFE_MS_MAX));
    await this.disturb(host, newcomer, faults);
    const entered = this.enter(newcomer);
    entered.catch(() => {});
    if (faults.includes('suspended')) await setTimeout(this.random.int(SUSPENDED_MS_MAX));
    const killed = this.kill(leaving);
    if (leaving !== host) process.kill(host.pid, 'SIGCONT');
    const endMs = performance.now();
    const times = await Promise.all(
      running().map(async (writer) => {
        await ask(writer, 'probe', 'answered');
        return performance.now() - endMs;
      }),
    );
    await Promise.all([killed, entered]);
    newcomer.process.send(`go ${name}`);
    if (blocked !== null) {
      await ask(newcomer, `signal ${name}`, 'signaled');
      await ask(blocked, `go ${name}`, 'unblocked');
    }
    await setTimeout(this.random.int(LIFE_MS_MAX));
    await this.askAll('pause', 'paused');
    await this.checkInvalidation(`${name}-idle`);
    await this.check(name);
    looking.abort();
    await looks;
    if (leaving !== host && this.findHost() !== host) {
      this.problems.push(`${host.name} lives, and has lost the nodes`);
    }
    return {
      problems: this.problems.splice(0),
      wasContained: host.isContained,
      firstMs: Math.min(...times),
      lastMs: Math.max(...times),
    };
  }

  private async disturb(host: Writer, newcomer: Writer, faults: readonly Fault[]): Promise<void> {
    const remove = (name: string) => fs.rmSync(path.join(this.dataDir, name), { force: true });
    if (faults.includes('copied')) await ask(host, 'copy', 'copied');
    if (faults.includes('suspended')) process.kill(host.pid, 'SIGSTOP');
    if (faults.includes('no socket')) remove(SOCKET_FILE);
    if (faults.includes('no lock')) remove(LOCK_FILE);
    if (faults.includes('intruder')) await ask(newcomer, 'intrude', 'intruded');
  }

  /**
   * Finds the host process by its open files. The lock file is only the fallback, because it may be
   * missing and does not identify a process in a container.
   */
  private findHost(): Writer {
    const isHost = ({ pid }: Writer) =>
      process.platform === 'linux'
        ? hasStores(pid, this.dataDir)
        : pid === findOwner(this.dataDir)?.pid;
    return this.writers.find(isHost)!;
  }

  /**
   * Lets the host change an item that a blocked client has cached. The client normally continues
   * before its lease expires, so only the stamp file can tell it that the item is stale.
   */
  private async checkInvalidation(key: string): Promise<void> {
    const host = this.findHost();
    const client = this.random.pick(this.writers.filter((writer) => writer !== host));
    await ask(client, `block ${key}`, 'blocked');
    await ask(host, `signal ${key}`, 'signaled');
    await answerOf(client, 'unblocked');
  }

  /** Checks that all processes read the same lists, and that these match the writes. */
  async check(round: string): Promise<void> {
    const answers = await this.askAll(`read ${round}`, 'read');
    const found = answers.map((text) => JSON.parse(text.slice('read '.length)) as Lists);
    if (found.some((lists) => !isDeepStrictEqual(lists, found[0]))) {
      this.problems.push(`${round}: not all processes find the same`);
    }
    this.problems.push(...this.log.check(`${round}.`, found[0]!));
  }

  /**
   * Polls for two processes that have the nodes' files open at once. This check works only on
   * Linux.
   */
  private async lookForTwo(writers: readonly Writer[], signal: AbortSignal): Promise<void> {
    if (process.platform !== 'linux') return;
    const isOwner = ({ pid }: Writer) => hasStores(pid, this.dataDir);
    while (!signal.aborted) {
      // The filter runs twice, because one host may exit and its successor start during the first
      // pass.
      const owners = writers.filter(isOwner).filter(isOwner);
      if (owners.length > 1) {
        this.problems.push(`${owners.map(({ name }) => name)} have the folder at once`);
        return;
      }
      await setTimeout(LOOK_MS);
    }
  }

  /** Checks all rounds again, kills the processes, and returns the problems found. */
  async close(roundCount: number): Promise<readonly string[]> {
    for (let round = 0; round < roundCount; round++) await this.check(`r${round}`);
    const problems = this.problems.splice(0);
    await this.end();
    return problems;
  }

  /** Kills all processes, including suspended ones. */
  async end(): Promise<void> {
    const running = this.writers.filter(({ process }) => process.connected);
    await Promise.all(running.map((writer) => this.kill(writer)));
  }
}

function childOf(parent: number): number {
  const pids = fs.readdirSync('/proc').map(Number).filter(Number.isInteger);
  return pids.find((pid) => statusOf(pid)?.parent === parent)!;
}

/** Returns true if a process has a node's database open. */
function hasStores(pid: number, dataDir: string): boolean {
  try {
    const folder = `/proc/${pid}/fd`;
    return fs.readdirSync(folder).some((name) => {
      const file = fs.readlinkSync(path.join(folder, name));
      return path.dirname(file) === dataDir && file.endsWith('.db');
    });
  } catch {
    // The process has closed a file or exited during the check.
    return false;
  }
}
