/**
 * A checker for the event log of worker processes that are killed at random times. No handler
 * fails, so these invariants must hold:
 *
 * 1. A job that was acknowledged or started completes. A job that was rejected never starts.
 * 2. A job restarts only if its previous worker was killed before the job's completion was stored.
 * 3. No two jobs with the same key run concurrently in live workers.
 * 4. A transaction's job exists if and only if its item does.
 */
import type { Outcome } from '../lists/list-checker.ts';
import type { Note } from '../supervisor/ack-log.ts';

interface Story {
  readonly hasItem: boolean;
  outcome: Outcome;
  /** The process that most recently started the job. */
  worker: string | null;
  isDone: boolean;
  isGone: boolean;
}

type NoteOf<Type extends Note['type']> = Extract<Note, { type: Type }>;

export class JobJudge {
  /** The violations that the caller has not yet removed. */
  readonly problems: string[] = [];
  /**
   * The delay from a kill until each of its {@link orphans} restarted. Only orphans are timed,
   * because other jobs may wait through several kills.
   */
  readonly waits: { readonly blow: string; readonly waitMs: number }[] = [];
  private readonly stories = new Map<string, Story>();
  private readonly kills = new Map<string, NoteOf<'killed'>>();
  /** The start event of each job's latest handler, until that handler returns. */
  private readonly running = new Map<string, NoteOf<'begun'>>();

  countOf(outcome: Outcome): number {
    return [...this.stories.values()].filter((story) => story.outcome === outcome).length;
  }

  /** The jobs whose handlers were killed and that no worker has restarted yet. */
  get orphans(): string[] {
    const begun = [...this.running.values()];
    return begun.filter(({ process }) => this.kills.has(process)).map(({ job }) => job);
  }

  /** Returns true if a handler is running in the given process. */
  isBusy(process: string): boolean {
    return [...this.running.values()].some((begun) => begun.process === process);
  }

  take(note: Note): void {
    if (note.type === 'killed') this.kills.set(note.process, note);
    else if (note.type === 'adding') {
      const fresh = { outcome: 'unknown', worker: null, isDone: false, isGone: false } as const;
      this.stories.set(note.job, { hasItem: note.hasItem, ...fresh });
    } else {
      const story = this.stories.get(note.job)!;
      if (note.type === 'added') story.outcome = note.outcome;
      else if (note.type === 'begun') this.begin(story, note);
      else if (note.type === 'gone') story.isGone = true;
      else {
        story.isDone = true;
        if (story.worker === note.process) this.running.delete(note.job);
      }
    }
  }

  private begin(story: Story, note: NoteOf<'begun'>): void {
    const { job, key, process } = note;
    if (story.worker !== null) {
      const kill = this.kills.get(story.worker);
      const again = `${process} has begun ${job} again`;
      if (story.isGone) this.problems.push(`${again}, after its end was stored`);
      else if (kill === undefined) this.problems.push(`${again}, though ${story.worker} lives`);
      else if (this.running.has(job)) {
        this.waits.push({ blow: kill.blow, waitMs: note.wallMs - kill.wallMs });
      }
    }
    for (const other of key === undefined ? [] : this.running.values()) {
      if (other.key !== key || this.kills.has(other.process) || this.kills.has(process)) continue;
      this.problems.push(
        `${job} in ${process} runs beside ${other.job} in ${other.process}: ${key}`,
      );
    }
    story.worker = process;
    // A restarted job must complete again before it may leave the queue.
    story.isDone = false;
    this.running.set(job, note);
  }

  /**
   * Runs the final checks. The queue must be empty.
   * @param items The names of the items that exist.
   */
  finish(items: ReadonlySet<string>): void {
    for (const [job, { hasItem, outcome, worker, isDone }] of this.stories) {
      const isBegun = worker !== null;
      if (outcome === 'refused' && isBegun) this.problems.push(`${job} was refused, and begun`);
      if (outcome === 'stored' && !isBegun) this.problems.push(`${job} was acknowledged, and lost`);
      if (isBegun && !isDone) this.problems.push(`${job} was begun by ${worker}, and lost`);
      if (hasItem && items.has(job) !== isBegun) {
        this.problems.push(`the transaction of ${job} has only its ${isBegun ? 'job' : 'item'}`);
      }
    }
  }
}
