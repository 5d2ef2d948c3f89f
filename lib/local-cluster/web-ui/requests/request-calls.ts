/**
 * The calls of the Requests panel. Its clients read and write a key, and the panel traces what the
 * nodes do for each request, including work after the response, such as hinted handoff.
 *
 * Invariant: only the latest request is traced beyond its response, because an active trace slows
 * down the cluster's other reads.
 */
import { string } from '../../../core/base/codecs.ts';
import { isRingletError, problemOf, RingletError } from '../../../core/errors.ts';
import {
  describeAddress,
  describeVersion,
  type NameOf,
  vectorOfToken,
} from '../../../simulator/internal.ts';
import type { Bucket, ReplicaView, SimulatedCluster, TraceSpan } from '../../../simulator.ts';
import { quoted } from '../code-text.ts';
import { REQUESTS_BUCKET } from '../own-buckets.ts';

/**
 * A read or write by one of the panel's clients. `context` comes from that client's last request.
 * Without `coordinator`, any node may coordinate. `quorum` replaces the cluster's R or W.
 */
export type ClientRequest = {
  readonly key: string;
  readonly coordinator?: string;
  readonly quorum?: number;
} & (
  | { readonly type: 'read' }
  | { readonly type: 'write'; readonly value: string; readonly context?: string }
);

export interface ClientResponse {
  /** The request's ID, to pass to `follow`. */
  readonly id: number;
  /** The error message, or `null` if the request succeeded. */
  readonly error: string | null;
  /** The values that a read returned. */
  readonly siblings: readonly string[];
  /**
   * The context for the next write. It is `null` after a failure, or after a write to a key with
   * siblings that the client has not read.
   */
  readonly context: string | null;
  /** The version vector in that context, such as `a:2,b:1`, or an empty string. */
  readonly version: string;
}

export interface FollowedRequest {
  readonly spans: readonly TraceSpan[];
  /** True once the trace is complete. */
  readonly isOver: boolean;
}

/** The replica of a key on one node. */
export interface KeyReplica {
  readonly node: string;
  readonly state: ReplicaView<string>['state'];
  readonly values: readonly string[];
  readonly version: string;
  /** True if another replica has a write that this replica has not seen. */
  readonly isBehind: boolean;
}

type Vector = ReplicaView<string>['vector'];

export interface RequestCalls {
  /** Returns a key's replicas in preference list order, without triggering read repair. */
  copies(key: string): Promise<KeyReplica[]>;
  /** Reads or writes a key, and starts tracing that request. */
  request(request: ClientRequest): Promise<ClientResponse>;
  /** Returns a request's trace so far, or `null` if a newer request has replaced it. */
  follow(id: number): Promise<FollowedRequest | null>;
  /** Stops tracing the latest request, once no browser is waiting for it. */
  stopFollowing(given: null): Promise<void>;
}

/** The subset of a real or simulated cluster that the Requests panel's calls use. */
export interface RequestTarget
  extends Pick<SimulatedCluster, 'bucket' | 'preferenceList' | 'trace'> {
  replicas<T>(bucket: Bucket<T>, key: string): Promise<ReplicaView<T>[]> | ReplicaView<T>[];
}

/**
 * The maximum duration of a trace. It is long so that the trace can include hinted handoff to a
 * node that was down.
 */
const FOLLOW_MS = 120_000;

/** Returns the application code that is equivalent to a client request. */
export function codeOfRequest(request: ClientRequest): string {
  const bucket = `const bucket = cluster.bucket('${REQUESTS_BUCKET}', { codec: string });`;
  const key = quoted(request.key);
  const { coordinator, quorum } = request;
  const through = [
    ...(coordinator === undefined ? [] : [`coordinator: ${quoted(coordinator)}`]),
    ...(quorum === undefined ? [] : [`${request.type === 'read' ? 'r' : 'w'}: ${quorum}`]),
  ].join(', ');
  const options = through && `, { ${through} }`;
  if (request.type === 'read') {
    return `${bucket}\nconst { siblings, context } = await bucket.get(${key}${options});`;
  }
  const value = quoted(request.value);
  if (request.context === undefined) {
    return `${bucket}\nawait bucket.put(${key}, ${value}${options});`;
  }
  // The generated code contains the client's causal context as a literal. With the context of a
  // fresh read, the write would also replace values that this client has not seen.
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

export function createRequestCalls(
  cluster: RequestTarget,
  nameOf: NameOf = describeAddress,
): RequestCalls {
  const versionOf = (context: string | undefined): string =>
    context === undefined ? '' : describeVersion(vectorOfToken(context), nameOf);
  let last: Recording | null = null;

  const bucket = cluster.bucket(REQUESTS_BUCKET, { codec: string });
  const execute = async (id: number, request: ClientRequest): Promise<ClientResponse> => {
    try {
      const { coordinator, quorum } = request;
      if (request.type === 'read') {
        const { siblings, context } = await bucket.get(request.key, { coordinator, r: quorum });
        return { id, error: null, siblings, context, version: versionOf(context) };
      }
      const { context } = await bucket.put(request.key, request.value, {
        context: request.context,
        coordinator,
        w: quorum,
      });
      return {
        id,
        error: null,
        siblings: [],
        context: context ?? null,
        version: versionOf(context),
      };
    } catch (error) {
      return { id, error: problemOf(error), siblings: [], context: null, version: '' };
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
        version: describeVersion(vector, nameOf),
        isBehind: state !== 'down' && copies.some((other) => !hasSeen(vector, other.vector)),
      }));
    },
    request(request) {
      if (!isClientRequest(request)) {
        const problem =
          'Invalid client request: expected an object such as {"type":"read","key":"cart"} or {"type":"write","key":"cart","value":"tea"}';
        return Promise.reject(new RingletError('RINGLET_OPTION_INVALID', problem));
      }
      const previous = last;
      previous?.end.abort();
      const responded = Promise.withResolvers<ClientResponse>();
      const work = async () => responded.resolve(await execute(own.id, request));
      const onProgress = (spans: readonly TraceSpan[]) => {
        own.spans = spans;
      };
      const trace = () =>
        cluster.trace(work, {
          waitMs: FOLLOW_MS,
          signal: own.end.signal,
          onProgress,
          useCoordinators: true,
        });
      const record = async (): Promise<void> => {
        try {
          await trace();
        } catch (error) {
          // A simulated cluster allows only one trace at a time, so this one waits for the previous
          // one to end.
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
        .catch(responded.reject)
        .finally(() => {
          own.isOver = true;
        });
      return responded.promise;
    },
    async follow(id) {
      return last?.id === id ? { spans: last.spans, isOver: last.isOver } : null;
    },
    async stopFollowing() {
      last?.end.abort();
    },
  };
}

/** True if `vector` includes every write that `other` includes. */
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
