/**
 * Runs three processes (`job-process.ts`) that add and process the jobs of one queue in a shared
 * data directory. Each round kills and replaces some of them, and ends when the interrupted jobs
 * have restarted.
 */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import path from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import type { Prng } from '../../../lib/core/base/prng.ts';
import { findOwner } from '../../../workers/directory/directory-lock.ts';
import { openJobFolder } from '../../helpers/jobs/job-folder.ts';
import { WAIT_MS_MAX, within } from '../../helpers/runner/ask-until.ts';
import { JobNotes } from '../supervisor/ack-log.ts';
import { JobJudge } from './checker.ts';

const childFile = fileURLToPath(new URL('./workload.ts', import.meta.url));

const PROCESS_COUNT = 3;
/** The maximum time for which the processes work before a kill. */
const LIFE_MS_MAX = 1000;
/**
 * The maximum delay between two kills in a round. The second kill may hit a process during
 * failover.
 */
const GAP_MS_MAX = 200;
/** The polling interval for the event log. */
const LOOK_MS = 20;

/** The sets of processes that a round can kill. The host is the process that runs the nodes. */
export const blows = ['a client', 'the host', 'two', 'all'] as const;
type Blow = (typeof blows)[number];

/** The rounds cycle through this list, so that five rounds cover every kind of kill. */
const turns: readonly Blow[] = ['a client', 'the host', 'two', 'the host', 'all', 'a client'];

interface Member {
  readonly name: string;
  readonly process: ChildProcess;
}

export class JobKills {
  readonly judge = new JobJudge();
  private readonly dataDir: string;
  private readonly notesFile: string;
  private readonly notes: JobNotes;
  private readonly random: Prng;
  private readonly isBuilt: boolean;
  private readonly members = new Set<Member>();
  /** Rejects when a process exits on its own. */
  private readonly broken = Promise.withResolvers<never>();
  private startedCount = 0;

  /** @param folder An empty directory. */
  constructor(folder: string, random: Prng, isBuilt: boolean) {
    this.dataDir = path.join(folder, 'data');
    this.notesFile = path.join(folder, 'notes.jsonl');
    this.notes = new JobNotes(this.notesFile);
    this.random = random;
    this.isBuilt = isBuilt;
    this.broken.promise.catch(() => {});
  }

  /** Starts processes until the full number is running. */
  async fill(): Promise<void> {
    const length = PROCESS_COUNT - this.members.size;
    await Promise.all(Array.from({ length }, () => this.answerOf(this.start())));
  }

  private start(): Member {
    const name = `p${this.startedCount++}`;
    const library = this.isBuilt ? 'built' : 'sources';
    const parameters = [this.dataDir, this.notesFile, name, String(this.random.uint32()), library];
    const member = { name, process: fork(childFile, parameters, { execArgv: ['--no-warnings'] }) };
    this.members.add(member);
    member.process.once('exit', (code, signal) => {
      if (!this.members.delete(member)) return;
      this.broken.reject(new Error(`${name} has ended by itself, with ${code ?? signal}`));
    });
    return member;
  }

  private async answerOf({ name, process }: Member): Promise<void> {
    const answer = Promise.race([this.broken.promise, once(process, 'message')]);
    await within(answer, () => `waiting for ${name}`);
  }

  /**
   * Runs one round and returns which processes it killed.
   * @throws if a process exits on its own, or the queue stalls for a minute
   */
  async killOnce(round: number): Promise<Blow> {
    const blow = turns[round % turns.length]!;
    await setTimeout(this.random.int(LIFE_MS_MAX));
    const victims = this.victimsOf(blow);
    // The kill waits for a running handler, because on a busy machine the victims are idle most of
    // the time.
    const names = victims.map(({ name }) => name);
    const idle = () => (names.some((name) => this.judge.isBusy(name)) ? [] : names);
    await this.readUntil(idle, 'no job was seen running in');
    const ends: Promise<unknown>[] = [];
    for (const member of victims) {
      if (ends.length > 0) await setTimeout(this.random.int(GAP_MS_MAX));
      this.notes.add(member.name, { type: 'killed', blow });
      ends.push(this.kill(member));
    }
    await Promise.all(ends);
    await this.fill();
    await this.readUntil(() => this.judge.orphans, 'no worker has gone on with');
    return blow;
  }

  private victimsOf(blow: Blow): Member[] {
    const pid = findOwner(this.dataDir)?.pid;
    const members = [...this.members];
    const host = members.filter(({ process }) => process.pid === pid);
    const clients = members.filter(({ process }) => process.pid !== pid);
    if (blow === 'the host') return host;
    if (blow === 'a client') return [this.random.pick(clients)];
    const spared = blow === 'two' ? this.random.pick(members) : null;
    return [...host, ...clients].filter((member) => member !== spared);
  }

  private async kill(member: Member): Promise<void> {
    if (!this.members.delete(member)) return;
    const ended = once(member.process, 'exit');
    member.process.kill('SIGKILL');
    await ended;
  }

  private read(): void {
    for (const note of this.notes.readNew()) this.judge.take(note);
  }

  /** Polls the event log until `missing` returns an empty list. */
  private async readUntil(missing: () => readonly string[], complaint: string): Promise<void> {
    const endMs = performance.now() + WAIT_MS_MAX;
    for (this.read(); missing().length > 0; this.read()) {
      if (performance.now() > endMs)
        throw new Error(`for a minute ${complaint} ${missing().join(', ')}`);
      await Promise.race([this.broken.promise, setTimeout(LOOK_MS)]);
    }
  }

  /** Lets the workers drain the queue, and then runs the final checks. */
  async finish(): Promise<void> {
    for (const { process } of this.members) process.send('pause');
    await Promise.all([...this.members].map((member) => this.answerOf(member)));
    const { cluster, queue, items } = await openJobFolder(this.dataDir, this.isBuilt);
    await using _ = cluster;
    const signal = AbortSignal.timeout(WAIT_MS_MAX);
    await Promise.race([this.broken.promise, queue.drain({ signal })]).catch((error: unknown) => {
      if (!signal.aborted) throw error;
    });
    for await (const { id, state } of queue.list()) {
      this.judge.problems.push(`${id} is left in the queue, ${state}`);
    }
    const names = new Set<string>();
    for await (const key of items.keys()) names.add(String(key));
    this.read();
    this.judge.finish(names);
  }

  async close(): Promise<void> {
    await Promise.all([...this.members].map((member) => this.kill(member)));
    this.notes.close();
  }
}
