/**
 * `cluster.events`: emits events about nodes, disks and buckets, and keeps the most recent ones.
 */

import type { UnderReplicatedKey } from '../buckets/bucket.ts';
import type { ActorAddress } from '../core/base/address.ts';
import { checkFunction, checkOneOf } from '../core/base/check.ts';
import { inspect } from '../core/base/console.ts';
import { guardListener, type OnListenerError } from '../core/base/listener-guard.ts';
import { queueMicrotask } from '../core/base/time.ts';
import type { FolderReport } from '../core/runtime/host.ts';
import type { FaultEvent } from './fault-events.ts';

/** An event about a node, store, disk or bucket. The `type` field identifies the kind of event. */
export type ClusterEvent =
  | {
      /** A node has started. */
      readonly type: 'up';
      /** The node's id. */
      readonly node: string;
      /**
       * The state in which the node found its store: `created`, `opened`, `recovered`, `suspect`,
       * `rolled-back`, `salvaged` or `quarantined`.
       */
      readonly reason: string;
    }
  | {
      /** A node has stopped, or has failed to start. */
      readonly type: 'down';
      /** The node's id. */
      readonly node: string;
      /**
       * Why the node stopped or failed to start: `killed`, `removed`, `has left`, or a description
       * of the failure. `another process has taken the data folder` means that this process lost
       * its lock on the data directory and must be restarted.
       */
      readonly reason: string;
    }
  | {
      /** A node has found at startup that its store was not closed cleanly or has lost data. */
      readonly type: 'store';
      /** The node's id. */
      readonly node: string;
      /**
       * What happened to the store. The node recovers lost records from the other replicas.
       *
       * - `recovered`: the node or its process was killed, and nothing was lost.
       * - `rolled-back`: the store is missing commits, or its file is missing.
       * - `salvaged`: the file was corrupt, so it was rebuilt from its intact records.
       * - `quarantined`: the file was corrupt, so it was renamed and replaced with an empty one.
       * - `suspect`: the last run ended with a disk error, so records may have been lost.
       */
      readonly status: 'recovered' | 'rolled-back' | 'salvaged' | 'quarantined' | 'suspect';
      /** A human-readable description of the problem. */
      readonly detail: string;
    }
  | {
      /**
       * A bucket was opened with a higher replication factor (N) than some of its keys were written
       * with. Reads may miss such a key until it has been read once with `r` set to the new N.
       * Emitted once per bucket.
       */
      readonly type: 'copies';
      /** The id of a node that stores such a key. */
      readonly node: string;
      /** The bucket's name. */
      readonly bucket: string;
      /** A human-readable message with the old and new replication factors and what to do. */
      readonly reason: string;
    }
  | {
      /** One of the cluster's several data directories has become unusable or usable again. */
      readonly type: 'folder';
      /** The id of a node that keeps its files in this directory. */
      readonly node: string;
      /** The path of the data directory. */
      readonly folder: string;
      /**
       * The directory's status as reported by `cluster.disks()`, or one of two warnings.
       *
       * - `shared`: several nodes share a directory or disk, so they would be lost together.
       * - `diverged`: this directory and another one each accepted writes while the other was
       *   unavailable.
       */
      readonly status: FolderReport['status'] | 'shared' | 'diverged';
      /** A human-readable description of the status. */
      readonly detail: string;
    }
  | {
      /**
       * Disk redundancy has changed: acknowledged writes may now exist on only one disk, or they
       * are all on two disks again. The status `two` is not reported while data directories that
       * should be on different disks share one.
       */
      readonly type: 'disks';
      /**
       * The id of a node on the disk that holds, or held, the only replicas. With three disks, it
       * is the id of a node that is catching up.
       */
      readonly node: string;
      /** The path of that node's data directory. */
      readonly folder: string;
      /** The number of disks that are guaranteed to hold each acknowledged write. */
      readonly status: 'one' | 'two';
      /** A human-readable description of the change. */
      readonly detail: string;
    }
  | {
      /** Crash recovery has [voided](troubleshooting.md#values-were-voided) map values, and saved them in a file. */
      readonly type: 'voided';
      /** The id of a node in whose directory the file is. */
      readonly node: string;
      /** The path of the file, which is an export. */
      readonly file: string;
      /** The number of values in the file. */
      readonly count: number;
      /** A human-readable message that says what to do. */
      readonly detail: string;
    };

/** The variant of {@link ClusterEvent} that has the given `type`. */
type EventOf<Type extends ClusterEvent['type']> = Extract<ClusterEvent, { readonly type: Type }>;
type Listener = (event: ClusterEvent) => void;

/**
 * For internal use. An event for the web UI's event log. Faults are not `ClusterEvent`s, because
 * applications rely on each of those having a `node`.
 */
export type LoggedEvent = ClusterEvent | FaultEvent;

/** For internal use. An event with its Unix time in milliseconds. */
export type TimedEvent = LoggedEvent & { readonly atMs: number };

const eventTypes = [
  'up',
  'down',
  'store',
  'copies',
  'folder',
  'disks',
  'voided',
] as const satisfies readonly ClusterEvent['type'][];

export const RECENT_COUNT_MAX = 1000;

/**
 * The maximum number of buckets that get a `copies` event, which warns of under-replicated keys. It
 * bounds the memory for the names of the buckets that were already reported.
 */
const REPORTED_BUCKET_COUNT_MAX = 1000;

/**
 * The event stream of a cluster. Subscribe to new events with {@link on}, or read the last 1,000
 * from {@link recent}.
 *
 * If a listener throws or rejects, the cluster keeps running and emits a process warning with the
 * code `RINGLET_LISTENER_FAILED`. In the simulator, the error is an unhandled rejection instead.
 */
export class ClusterEvents {
  private readonly listeners = new Set<Listener>();
  private readonly latest: ClusterEvent[] = [];
  private readonly subscribers = new Set<(event: TimedEvent) => void>();
  private readonly logged: TimedEvent[] = [];
  private readonly wallMs: () => number;
  private readonly onListenerError: OnListenerError | undefined;

  /** For internal use. Applications use `cluster.events`. */
  constructor(wallMs: () => number, onListenerError?: OnListenerError) {
    this.wallMs = wallMs;
    this.onListenerError = onListenerError;
  }

  /** The last 1,000 events, oldest first, including those emitted while the cluster was opening. */
  get recent(): readonly ClusterEvent[] {
    return [...this.latest];
  }

  /**
   * Calls `listener` for every event. To receive only one type of event, pass the type first.
   *
   * The listener runs in the `AsyncLocalStorage` context of this call.
   *
   * @returns A function that unsubscribes the listener.
   * @throws {RingletError} RINGLET_OPTION_INVALID
   * @example
   * const stop = cluster.events.on('down', ({ node, reason }) => console.error(node, reason));
   */
  on(listener: (event: ClusterEvent) => void): () => void;
  /**
   * Calls `listener` for every event of the given type.
   *
   * @returns A function that unsubscribes the listener.
   * @throws {RingletError} RINGLET_OPTION_INVALID
   */
  on<Type extends ClusterEvent['type']>(
    type: Type,
    listener: (event: EventOf<Type>) => void,
  ): () => void;
  on(typeOrListener: ClusterEvent['type'] | Listener, typedListener?: unknown): () => void {
    const isTyped = typeof typeOrListener !== 'function';
    const listener = (isTyped ? typedListener : typeOrListener) as Listener;
    if (isTyped) checkOneOf('event type', typeOrListener, eventTypes);
    checkFunction('listener', listener);
    const guarded = guardListener(listener, this.onListenerError);
    // Each subscription gets its own wrapper. If a listener was added twice, unsubscribing once
    // therefore leaves the other subscription active.
    const own: Listener = (event) => {
      if (!isTyped || event.type === typeOrListener) guarded(event);
    };
    this.listeners.add(own);
    return () => {
      this.listeners.delete(own);
    };
  }

  [inspect](): object {
    return { recent: this.recent };
  }

  /** For internal use. Returns the recent events and faults, and subscribes to further ones. */
  follow(listener: (event: TimedEvent) => void): {
    readonly earlier: readonly TimedEvent[];
    readonly stop: () => void;
  } {
    const guarded = guardListener(listener, this.onListenerError);
    this.subscribers.add(guarded);
    return { earlier: [...this.logged], stop: () => void this.subscribers.delete(guarded) };
  }

  /** For internal use. Records an event, and passes it only to the listeners of {@link follow}. */
  log(event: LoggedEvent, atMs: number = this.wallMs()): void {
    emit({ ...event, atMs }, this.logged, this.subscribers);
  }

  /** For internal use. Records an event and passes it to the listeners. */
  publish(event: ClusterEvent): void {
    emit(event, this.latest, this.listeners);
    this.log(event);
  }
}

function emit<Event>(
  event: Event,
  recent: Event[],
  listeners: ReadonlySet<(event: Event) => void>,
): void {
  recent.push(event);
  if (recent.length > RECENT_COUNT_MAX) recent.shift();
  // Each listener runs in its own microtask, so that an exception cannot interrupt the host in the
  // middle of a state change.
  for (const listener of listeners) {
    queueMicrotask(() => {
      if (listeners.has(listener)) listener(event);
    });
  }
}

/** Returns a listener that emits one `copies` event for each bucket with under-replicated keys. */
export function underReplicationListener(
  events: ClusterEvents,
  nameOf: (node: ActorAddress) => string,
): (found: UnderReplicatedKey) => void {
  const told = new Set<string>();
  return ({ bucket, node, written, opened }) => {
    if (told.has(bucket) || told.size === REPORTED_BUCKET_COUNT_MAX) return;
    told.add(bucket);
    const reason = `the bucket was opened with N=${opened}, but some of its keys were written with N=${written} and reads may miss them. Read each key once with r=${opened} to add the missing replicas.`;
    events.publish({ type: 'copies', node: nameOf(node), bucket, reason });
  };
}
