/**
 * The map or bucket that a REPL session uses, with its location and quorums.
 *
 * Invariants: a rejected change leaves the selection as it was. Each location has its own contexts,
 * because it stands for a separate client, which has not seen what the others have read or written.
 */
import type { ClientSettings, CollectionRef, Entries, ReplTarget } from './command.ts';

/** The number of most recently used keys whose contexts each location remembers. */
const CONTEXT_COUNT_MAX = 1000;

export class Selection {
  collection: CollectionRef;
  settings: ClientSettings;
  entries: Entries;
  private readonly target: ReplTarget;
  private readonly contexts = new Map<string | null, Map<string, string>>();

  constructor(target: ReplTarget) {
    this.target = target;
    this.collection = target.collection;
    this.entries = target.entries;
    this.settings = { location: target.location, quorums: {} };
  }

  /** Switches to another map or bucket, and forgets all contexts. */
  use(collection: CollectionRef): void {
    this.entries = this.target.open(collection, this.settings);
    this.collection = collection;
    this.contexts.clear();
  }

  configure(change: Partial<ClientSettings>): void {
    const settings = { ...this.settings, ...change };
    this.entries = this.target.open(this.collection, settings);
    this.settings = settings;
  }

  /** Runs a command with entries that do not check its writes. */
  async forced<T>(run: () => Promise<T>): Promise<T> {
    const { entries } = this;
    this.entries = this.target.open(this.collection, { ...this.settings, isForced: true });
    return run().finally(() => {
      this.entries = entries;
    });
  }

  /** Returns the context with which the current location last read or wrote a key. */
  contextOf(key: string): string | undefined {
    return this.contexts.get(this.settings.location)?.get(key);
  }

  remember(key: string, context: string | undefined): void {
    const { location } = this.settings;
    const contexts = this.contexts.get(location) ?? new Map<string, string>();
    this.contexts.set(location, contexts);
    contexts.delete(key);
    if (context !== undefined) contexts.set(key, context);
    if (contexts.size > CONTEXT_COUNT_MAX) contexts.delete(contexts.keys().next().value!);
  }
}
