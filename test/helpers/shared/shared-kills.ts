/**
 * Processes (`shared-writer.ts`) that share a data folder, some of them in containers. In each round the one that runs
 * the nodes meets faults while all of them write, and a new process opens the folder. After each round all of them are
 * asked for what there is.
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
import { inContainer } from './containers.ts';
import { FILLED_MAP, type Lists, SharedLog } from './shared-log.ts';
import { ask, loadWriter, type WriterProcess } from './writer-process.ts';

/** What the processes load: the sources, or the built package, which is loaded sooner. */
const libraries = { sources: '../../../lib/index.ts', built: '../../../dist/lib/index.js' };

const childFile = fileURLToPath(new URL('./shared-writer.ts', import.meta.url));

/** They write for so long before a kill, and after it. */
const LIFE_MS_MAX = 300;

/** Longer than a new process watches for signs of an owner. */
const SUSPENDED_MS_MAX = 2500;

/** How often to look which processes have the files of the nodes open. */
const LOOK_MS = 50;

/** What may happen to the process with the nodes, in this order. `intruder`: the new process first tries to open the folder alone. */
const allFaults = ['copied', 'suspended', 'no socket', 'no lock', 'intruder', 'killed'] as const;
export type Fault = (typeof allFaults)[number];

interface Writer extends WriterProcess {
  readonly isContained: boolean;
  /** The pid of the writer, as this process sees it. */
  readonly pid: number;
}

/** What a round has found. */
export interface Round {
  readonly problems: readonly string[];
  /** The process with the nodes was in a container. */
  readonly wasContained: boolean;
  /** From the end of the faults to the first answer that a process got, and to the last one's first. */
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

  /** Creates the folder with its items, and starts the processes. Each container has one more. */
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

  /** Starts a process that does not open the folder yet: loading takes longer than some faults last. */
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

  /** At least one fault, and any of them together. */
  drawFaults(): readonly Fault[] {
    const faults = allFaults.filter(() => this.random.int(2) === 0);
    return faults.length > 0 ? faults : ['killed'];
  }

  /** The process with the nodes meets faults while all write. A new process replaces it, or another one if it survives. */
  async runRound(round: number, faults: readonly Fault[]): Promise<Round> {
    const name = `r${round}`;
    const host = this.findHost();
    const others = this.writers.filter((writer) => writer !== host);
    const leaving = faults.includes('killed') ? host : this.random.pick(others);
    const newcomer = await this.load(leaving.isContained);
    const looking = new AbortController();
    const looks = this.lookForTwo([...this.writers, newcomer], looking.signal);
    for (const { process } of this.writers) process.send(`go ${name}`);
    await setTimeout(this.random.int(LIFE_MS_MAX));
    await this.disturb(host, newcomer, faults);
    const entered = this.enter(newcomer);
    entered.catch(() => {});
    if (faults.includes('suspended')) await setTimeout(this.random.int(SUSPENDED_MS_MAX));
    const killed = this.kill(leaving);
    if (leaving !== host) process.kill(host.pid, 'SIGCONT');
    const endMs = performance.now();
    const times = await Promise.all(
      this.writers.map(async (writer) => {
        await ask(writer, 'probe', 'answered');
        return performance.now() - endMs;
      }),
    );
    await Promise.all([killed, entered]);
    newcomer.process.send(`go ${name}`);
    await setTimeout(this.random.int(LIFE_MS_MAX));
    await this.askAll('pause', 'paused');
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

  /** The lock may be missing, and does not name a process of a container. So it is asked only where there is no other way. */
  private findHost(): Writer {
    const isHost = ({ pid }: Writer) =>
      process.platform === 'linux'
        ? hasStores(pid, this.dataDir)
        : pid === findOwner(this.dataDir)?.pid;
    return this.writers.find(isHost)!;
  }

  /** All processes find the same, and that is what was written. */
  async check(round: string): Promise<void> {
    const answers = await this.askAll(`read ${round}`, 'read');
    const found = answers.map((text) => JSON.parse(text.slice('read '.length)) as Lists);
    if (found.some((lists) => !isDeepStrictEqual(lists, found[0]))) {
      this.problems.push(`${round}: not all processes find the same`);
    }
    this.problems.push(...this.log.check(`${round}.`, found[0]!));
  }

  /** No two processes may have the files of the nodes open. Elsewhere than on Linux nobody looks. */
  private async lookForTwo(writers: readonly Writer[], signal: AbortSignal): Promise<void> {
    if (process.platform !== 'linux') return;
    const isOwner = ({ pid }: Writer) => hasStores(pid, this.dataDir);
    while (!signal.aborted) {
      // A second look, because one process may have ended and the next one begun during the first.
      const owners = writers.filter(isOwner).filter(isOwner);
      if (owners.length > 1) {
        this.problems.push(`${owners.map(({ name }) => name)} have the folder at once`);
        return;
      }
      await setTimeout(LOOK_MS);
    }
  }

  /** Checks all rounds once more, and ends the processes. @returns what is wrong */
  async close(roundCount: number): Promise<readonly string[]> {
    for (let round = 0; round < roundCount; round++) await this.check(`r${round}`);
    const problems = this.problems.splice(0);
    await this.end();
    return problems;
  }

  /** Ends the processes, also one that is suspended. */
  async end(): Promise<void> {
    const running = this.writers.filter(({ process }) => process.connected);
    await Promise.all(running.map((writer) => this.kill(writer)));
  }
}

function childOf(parent: number): number {
  const pids = fs.readdirSync('/proc').map(Number).filter(Number.isInteger);
  return pids.find((pid) => statusOf(pid)?.parent === parent)!;
}

/** True if a process has the file of a node open. */
function hasStores(pid: number, dataDir: string): boolean {
  try {
    const folder = `/proc/${pid}/fd`;
    return fs.readdirSync(folder).some((name) => {
      const file = fs.readlinkSync(path.join(folder, name));
      return path.dirname(file) === dataDir && file.endsWith('.db');
    });
  } catch {
    // It has closed the file, or has ended.
    return false;
  }
}
