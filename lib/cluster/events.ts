/**
 * `cluster.events`: reports what happens to nodes and buckets, as it happens, and remembers the
 * last events.
 */
import type { ActorAddress } from '../base/address.ts';
import { checkFunction, checkOneOf } from '../base/check.ts';
import { inspect } from '../base/console.ts';
import { queueMicrotask } from '../base/time.ts';
import type { FewerCopies } from '../bucket/bucket.ts';
import type { FolderReport } from '../runtime/host.ts';

/** An event of a node or a bucket, by its `type`. */
export type ClusterEvent =
  | {
      /** A node is up. */
      readonly type: 'up';
      /** The node's id. */
      readonly node: string;
      /** In which state its store was found. */
      readonly reason: string;
    }
  | {
      /** A node is down, or could not be started. */
      readonly type: 'down';
      /** The node's id. */
      readonly node: string;
      /** Why the node stopped, or could not be started. */
      readonly reason: string;
    }
  | {
      /** A node's store is not as the node left it. */
      readonly type: 'store';
      /** The node's id. */
      readonly node: string;
      /**
       * `rolled-back` and `quarantined`: the node lost records. `suspect`: it may have. It gets
       * them back from the others.
       */
      readonly status: 'recovered' | 'rolled-back' | 'quarantined' | 'suspect';
      /** The problem in words. */
      readonly detail: string;
    }
  | {
      /**
       * A bucket is opened with a greater N than some of its keys were written with. Reads may miss
       * such a key until it was read once with `r` set to the new N. Reported once for each bucket.
       */
      readonly type: 'copies';
      /** The id of a node that has such a key. */
      readonly node: string;
      /** The bucket's name. */
      readonly bucket: string;
      /** The old and the new N, and what to do. */
      readonly reason: string;
    }
  | {
      /** One of several folders cannot be used, or can again. */
      readonly type: 'folder';
      /** The id of a node that has its files there. */
      readonly node: string;
      /** The folder's path. */
      readonly folder: string;
      /**
       * As in `cluster.disks()`, or a warning. `shared`: several nodes would be lost together. `diverged`:
       * the folder and another one have each taken writes alone.
       */
      readonly status: FolderReport['status'] | 'shared' | 'diverged';
      /** The news in words. */
      readonly detail: string;
    }
  | {
      /** Acknowledged writes may be on one disk only, or all are on two again. */
      readonly type: 'disks';
      /** The id of a node on the disk that has, or had, the only copies; of three disks, one that catches up. */
      readonly node: string;
      /** That node's folder. */
      readonly folder: string;
      /** The number of disks that are sure to have every write. */
      readonly status: 'one' | 'two';
      /** The news in words. */
      readonly detail: string;
    };

type EventOf<Type extends ClusterEvent['type']> = Extract<ClusterEvent, { readonly type: Type }>;
type Listener = (event: ClusterEvent) => void;

const eventTypes = [
  'up',
  'down',
  'store',
  'copies',
  'folder',
  'disks',
] as const satisfies readonly ClusterEvent['type'][];

const RECENT_COUNT_MAX = 1000;

/**
 * Buckets for which a `copies` event is published. More names are not remembered, so that memory
 * stays bounded.
 */
const REPORTED_BUCKET_COUNT_MAX = 1000;

/** The events of a cluster: new ones through {@link on}, the last thousand in {@link recent}. */
export class ClusterEvents {
  private readonly listeners = new Set<Listener>();
  private readonly latest: ClusterEvent[] = [];

  /**
   * The last thousand events, the oldest first. Those from while the cluster opened are included.
   */
  get recent(): readonly ClusterEvent[] {
    return [...this.latest];
  }

  /**
   * Calls `listener` at every event, or at those of one type.
   *
   * @returns a function that ends it
   * @throws {RingletError} RINGLET_OPTION_INVALID
   * @example
   * const stop = cluster.events.on('down', ({ node, reason }) => console.error(node, reason));
   */
  on(listener: (event: ClusterEvent) => void): () => void;
  on<Type extends ClusterEvent['type']>(
    type: Type,
    listener: (event: EventOf<Type>) => void,
  ): () => void;
  on(typeOrListener: ClusterEvent['type'] | Listener, typedListener?: unknown): () => void {
    const isTyped = typeof typeOrListener !== 'function';
    const listener = (isTyped ? typedListener : typeOrListener) as Listener;
    if (isTyped) checkOneOf('event type', typeOrListener, eventTypes);
    checkFunction('listener', listener);
    // A new function for each call: a listener that was added twice can be removed one at a time.
    const own: Listener = (event) => {
      if (!isTyped || event.type === typeOrListener) listener(event);
    };
    this.listeners.add(own);
    return () => {
      this.listeners.delete(own);
    };
  }

  [inspect](): object {
    return { recent: this.recent };
  }

  /** Reports an event. Called by the cluster. */
  publish(event: ClusterEvent): void {
    this.latest.push(event);
    if (this.latest.length > RECENT_COUNT_MAX) this.latest.shift();
    // Each listener runs in a microtask of its own: one that throws must not stop the host in the
    // middle of a change.
    for (const listener of this.listeners) {
      queueMicrotask(() => {
        if (this.listeners.has(listener)) listener(event);
      });
    }
  }
}

/** Reports keys with fewer copies as events, one for each bucket. */
export function fewerCopiesListener(
  events: ClusterEvents,
  nameOf: (node: ActorAddress) => string,
): (found: FewerCopies) => void {
  const told = new Set<string>();
  return ({ bucket, node, written, opened }) => {
    if (told.has(bucket) || told.size === REPORTED_BUCKET_COUNT_MAX) return;
    told.add(bucket);
    const reason = `written with N=${written}, opened with N=${opened}: read each key once with r=${opened}`;
    events.publish({ type: 'copies', node: nameOf(node), bucket, reason });
  };
}
