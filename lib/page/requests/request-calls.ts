/**
 * The calls of the panel "Requests": clients read and write a key, and the page follows what the
 * nodes do for it, also after the client has its answer.
 *
 * Invariant: only the last request is followed after its answer, because a trace makes the cluster's other reads slower.
 */
import { string } from '../../core/base/codecs.ts';
import { isRingletError, problemOf, RingletError } from '../../core/errors.ts';
import type { Bucket, ReplicaView, SimulatedCluster, TraceSpan } from '../../simulator.ts';
import { quoted } from '../code-text.ts';
import { REQUESTS_BUCKET } from '../own-buckets.ts';

/** A read or a write of a client. `context` is that of its last read. Without a `coordinator` any node may take the request. */
export type ClientRequest = { readonly key: string; readonly coordinator?: string } & (
  | { readonly type: 'read' }
  | { readonly type: 'write'; readonly value: string; readonly context?: string }
);

export interface ClientAnswer {
  /** Names the request for `follow`. */
  readonly id: number;
  /** Why it failed. */
  readonly error: string | null;
  /** The values that a read found. */
  readonly siblings: readonly string[];
  /** `null` after a write to a key that has values which the writer has not read. */
  readonly context: string | null;
}

export interface FollowedRequest {
  readonly spans: readonly TraceSpan[];
  /** Nothing more will come. */
  readonly isOver: boolean;
}

/** The copy of a key on one owner. */
export interface KeyCopy {
  readonly node: string;
  readonly state: ReplicaView<string>['state'];
  readonly values: readonly string[];
  /** Another owner has a write that this one does not know. */
  readonly isBehind: boolean;
}

type Vector = ReplicaView<string>['vector'];

export interface RequestCalls {
  /** The copies of a key, the first owner's first. Looking at them repairs nothing. */
  copies(key: string): Promise<KeyCopy[]>;
  /** Reads or writes a key. */
  request(asked: ClientRequest): Promise<ClientAnswer>;
  /** The steps of the nodes for a request until now; `null` if it is not the last request. */
  follow(id: number): Promise<FollowedRequest | null>;
  /** Ends the trace of the last request, for which nobody waits any more. */
  stopFollowing(given: null): Promise<void>;
}

/** A running cluster has these, and a simulated one. */
export interface RequestTarget
  extends Pick<SimulatedCluster, 'bucket' | 'preferenceList' | 'trace'> {
  replicas<T>(bucket: Bucket<T>, key: string): Promise<ReplicaView<T>[]> | ReplicaView<T>[];
}

/** A write for a node that is down is followed for this long, until the node has it. */
const FOLLOW_MS = 120_000;

/** The lines of a program that do the same. */
export function codeOfRequest(request: ClientRequest): string {
  const bucket = `const bucket = cluster.bucket('${REQUESTS_BUCKET}', { codec: string });`;
  const key = quoted(request.key);
  const { coordinator } = request;
  const through = coordinator === undefined ? '' : `coordinator: ${quoted(coordinator)}`;
  const options = through && `, { ${through} }`;
  if (request.type === 'read') {
    return `${bucket}\nconst { siblings, context } = await bucket.get(${key}${options});`;
  }
  const value = quoted(request.value);
  if (request.context === undefined) {
    return `${bucket}\nawait bucket.put(${key}, ${value}${options});`;
  }
  // Not read anew: a later context would replace values that this client has not read.
  return `${bucket}
const context = ${quoted(request.context)};
await bucket.put(${key}, ${value}, { context${through && `, ${through}`} });`;
}

interface Recording {
  readonly id: number;
  readonly end: AbortController;
  spans: readonly TraceSpan[];
  isOver: boolean;
  ended: Promise<void>;
}

export function createRequestCalls(cluster: RequestTarget): RequestCalls {
  let last: Recording | null = null;

  const bucket = cluster.bucket(REQUESTS_BUCKET, { codec: string });
  const answer = async (id: number, asked: ClientRequest): Promise<ClientAnswer> => {
    try {
      const { coordinator } = asked;
      if (asked.type === 'read') {
        const { siblings, context } = await bucket.get(asked.key, { coordinator });
        return { id, error: null, siblings, context };
      }
      const { context } = await bucket.put(asked.key, asked.value, {
        context: asked.context,
        coordinator,
      });
      return { id, error: null, siblings: [], context: context ?? null };
    } catch (error) {
      return { id, error: problemOf(error), siblings: [], context: null };
    }
  };

  return {
    async copies(key) {
      const owners = cluster.preferenceList(bucket, key);
      const replicas = await cluster.replicas(bucket, key);
      const copies = owners.flatMap((id) => replicas.find(({ node }) => node === id) ?? []);
      return copies.map(({ node, state, siblings, vector }) => ({
        node,
        state,
        values: siblings.flatMap(({ value }) => value ?? []),
        isBehind: state !== 'down' && copies.some((other) => !hasSeen(vector, other.vector)),
      }));
    },
    request(asked) {
      if (!isClientRequest(asked)) {
        const problem =
          'Invalid client request: expected an object such as {"type":"read","key":"cart"} or {"type":"write","key":"cart","value":"tea"}';
        return Promise.reject(new RingletError('RINGLET_OPTION_INVALID', problem));
      }
      const previous = last;
      previous?.end.abort();
      const answered = Promise.withResolvers<ClientAnswer>();
      const work = async () => answered.resolve(await answer(own.id, asked));
      const onProgress = (spans: readonly TraceSpan[]) => {
        own.spans = spans;
      };
      const trace = () =>
        cluster.trace(work, { waitMs: FOLLOW_MS, signal: own.end.signal, onProgress });
      const record = async (): Promise<void> => {
        try {
          await trace();
        } catch (error) {
          // A simulated cluster has one trace at a time.
          if (!isRingletError(error, 'RINGLET_OVERLOADED')) throw error;
          await previous?.ended;
          await trace();
        }
      };
      const own: Recording = {
        id: (previous?.id ?? 0) + 1,
        end: new AbortController(),
        spans: [],
        isOver: false,
        ended: Promise.resolve(),
      };
      last = own;
      own.ended = record()
        .catch(answered.reject)
        .finally(() => {
          own.isOver = true;
        });
      return answered.promise;
    },
    async follow(id) {
      return last?.id === id ? { spans: last.spans, isOver: last.isOver } : null;
    },
    async stopFollowing() {
      last?.end.abort();
    },
  };
}

/** True if a copy has seen all writes that another one has seen. */
function hasSeen(vector: Vector, other: Vector): boolean {
  const counts = new Map(vector.map(({ actor, counter }) => [actor, counter]));
  return other.every(({ actor, counter }) => (counts.get(actor) ?? 0) >= counter);
}

function isClientRequest(value: unknown): value is ClientRequest {
  const { type, key, value: text, context, coordinator } = Object(value) as Record<string, unknown>;
  if (typeof key !== 'string') return false;
  if (coordinator !== undefined && typeof coordinator !== 'string') return false;
  if (type === 'read') return true;
  const hasBasis = context === undefined || typeof context === 'string';
  return type === 'write' && typeof text === 'string' && hasBasis;
}
