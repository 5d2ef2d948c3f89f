/**
 * Three processes (`job-process.ts`) add and do the jobs of one queue in a shared folder. In each round some of them are
 * killed and replaced. A round ends when the jobs that the killed ones were running have been begun again.
 */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import path from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import type { Prng } from '../../../lib/core/base/prng.ts';
import { findOwner } from '../../../workers/directory/directory-lock.ts';
import { WAIT_MS_MAX, within } from '../runner/ask-until.ts';
import { openJobFolder } from './job-folder.ts';
import { JobJudge } from './job-judge.ts';
import { JobNotes } from './job-notes.ts';

const childFile = fileURLToPath(new URL('./job-process.ts', import.meta.url));

const PROCESS_COUNT = 3;
/** The processes work for up to so long before a kill. */
const LIFE_MS_MAX = 1000;
/** The pause between two kills of a round. The second one may hit a process that is taking over the nodes. */
const GAP_MS_MAX = 200;
/** How often the notes are read. */
const LOOK_MS = 20;

/** Which processes a round kills. The host is the one that runs the nodes. */
export const blows = ['a client', 'the host', 'two', 'all'] as const;
type Blow = (typeof blows)[number];

/** The rounds take these in turn, so that five rounds have every kind. */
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
  /** Fails when a process has ended by itself. */
  private readonly broken = Promise.withResolvers<never>();
  private startedCount = 0;

  /** @param folder Empty. */
  constructor(folder: string, random: Prng, isBuilt: boolean) {
    this.dataDir = path.join(folder, 'data');
    this.notesFile = path.join(folder, 'notes.jsonl');
    this.notes = new JobNotes(this.notesFile);
    this.random = random;
    this.isBuilt = isBuilt;
    this.broken.promise.catch(() => {});
  }

  /** Starts the processes that are missing. */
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

  /** @throws if a process ends by itself, or the queue stands still for a minute */
  async killOnce(round: number): Promise<Blow> {
    const blow = turns[round % turns.length]!;
    await setTimeout(this.random.int(LIFE_MS_MAX));
    const victims = this.victimsOf(blow);
    // On a busy machine most moments find no handler running.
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

  /** Reads notes until nothing is missing any more. */
  private async readUntil(missing: () => readonly string[], complaint: string): Promise<void> {
    const endMs = performance.now() + WAIT_MS_MAX;
    for (this.read(); missing().length > 0; this.read()) {
      if (performance.now() > endMs)
        throw new Error(`for a minute ${complaint} ${missing().join(', ')}`);
      await Promise.race([this.broken.promise, setTimeout(LOOK_MS)]);
    }
  }

  /** Lets the workers empty the queue, and gives the judge what is left. */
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
