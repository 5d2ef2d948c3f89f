/**
 * The control protocol between the host process of a shared cluster and its client processes. It
 * covers everything except frames for nodes and map operations. All processes run the same
 * release. Only the `join` and `stop` calls and their results also travel between different releases, so their
 * encoding must not change.
 */

import type { LoggedRequest } from '../../lib/client/logged-request.ts';
import type { Observation } from '../../lib/cluster/trace-spans.ts';
import type { ActorAddress, PartitionId, RecordKey } from '../../lib/core/base/address.ts';
import type { VerdictFilter } from '../../lib/core/network/observers.ts';
import type { RingMember } from '../../lib/core/ring/ring.ts';
import type { ClusterHost, EarlierEvent, HostEvent } from '../../lib/core/runtime/host.ts';
import type { UsedAddresses } from '../host/host-ring.ts';
import type { BackupResult } from '../storage/backup/writer/copy-writer.ts';
import type { DirectoryLayout } from '../storage/directory/directory-layout.ts';
import type { BackupProgress } from '../storage/store/store-files.ts';
import type { ForwardedMethod } from './call-validator.ts';

/** The fixed channel numbers of a {@link Wire}. The channels for links to threads follow them. */
export const ITEMS_CHANNEL = 0;
export const HOST_CHANNEL = 1;
export const NOTIFICATION_CHANNEL = 2;
export const FIRST_LINK_CHANNEL = 3;

/**
 * The host state that each client process caches, so that the synchronous methods of the host work
 * there too.
 */
export interface HostView
  extends Pick<
    ClusterHost<unknown>,
    'nodes' | 'founders' | 'membership' | 'isRingAtRest' | 'areTransfersPaused'
  > {
  readonly up: readonly ActorAddress[];
  readonly usedAddresses: UsedAddresses;
  readonly layout: DirectoryLayout;
  /** True while client processes must report their requests with `addRequests`. */
  readonly isRecording: boolean;
}

export type HostNotification =
  /**
   * The client's rank in the failover order. `count` is the number of client processes that may try
   * to become the host before this one, because they opened the directory later.
   */
  | { readonly type: 'successor-rank'; readonly count: number }
  /**
   * The host is shutting down. It still responds to the requests in flight, after which the client
   * disconnects.
   */
  | { readonly type: 'leaving' }
  /** The host is about to shut down, and this client is its successor. It responds with `prepared`. */
  | { readonly type: 'prepare' }
  | { readonly type: 'view'; readonly view: HostView }
  | { readonly type: 'event'; readonly event: HostEvent }
  /** The latest events from before the client joined, for its event log. */
  | { readonly type: 'earlier'; readonly events: readonly EarlierEvent[] }
  /** An event for one of the client's observers, with a time by the host's clock. */
  | { readonly type: 'observation'; readonly id: number; readonly observation: Observation }
  /** The progress of a backup that this client process requested. */
  | { readonly type: 'backup'; readonly id: number; readonly progress: BackupProgress };

/** The calls with which a client process commits a ring plan. */
export interface CommitMethods {
  /** Waits for the commits of other plans, and blocks new ones until `endCommit`. */
  beginCommit(request: null): Promise<void>;
  endCommit(request: null): Promise<void>;
  /** Starts a joining node. `folder` is an absolute path. */
  addNode(request: {
    readonly member: RingMember;
    readonly folder: string | undefined;
  }): Promise<void>;
  discardNode(address: ActorAddress): Promise<void>;
  /** Passes on the encoded membership state with which a node has accepted a change. */
  learnRing(state: Uint8Array): Promise<void>;
}

/** The calls with which a client process observes and traces messages. The client chooses the IDs. */
export interface ObserverMethods {
  /** Returns the time of the host's monotonic clock, in milliseconds. */
  readClock(request: null): Promise<number>;
  observeNetwork(request: { readonly id: number; readonly filter: VerdictFilter }): Promise<void>;
  /** Observes what the sequencer does for the map requests that carry this trace ID. */
  traceSequencer(request: {
    readonly id: number;
    readonly useCoordinators: boolean;
  }): Promise<void>;
  /** Makes the host record the requests of all clients. */
  recordRequests(id: number): Promise<void>;
  unobserve(id: number): Promise<void>;
}

export interface StopResponse {
  readonly pid: number;
  /** False if the host keeps running, because it does not accept stop requests. */
  readonly isStopping: boolean;
}

export interface HostMethods extends CommitMethods, ObserverMethods {
  /** Asks the host process to exit. It needs no handshake, so it also works after an upgrade. */
  stop(request: null): Promise<StopResponse>;
  /** Returns the URL of the web UI that the host process serves, or `null`. It needs no handshake. */
  pageUrl(request: null): Promise<string | null>;
  /**
   * The handshake, which must be the first call.
   *
   * @throws {RingletError} RINGLET_OTHER_RELEASE
   */
  join(request: {
    /** The client's `releaseName`. */
    readonly version: string;
    /** Whether the process may become the host. */
    readonly mayHost: boolean;
    /** How long the client process has had the directory open. */
    readonly ageMs: number;
  }): Promise<void>;
  /** Reports that this client has started the threads with which it will take over. */
  prepared(request: null): Promise<void>;
  /** Adds finished requests of this client to the host's history. */
  addRequests(requests: readonly LoggedRequest[]): Promise<void>;
  call(request: {
    readonly method: ForwardedMethod;
    readonly parameters: readonly unknown[];
  }): Promise<unknown>;
  readRecord(request: {
    readonly address: ActorAddress;
    readonly partition: PartitionId;
    readonly key: RecordKey;
  }): Promise<{ readonly record: Uint8Array | null; readonly isDamaged: boolean }>;
  /**
   * Takes a backup. `name` is an absolute path, because the processes may have different working
   * directories. The progress notifications carry `id`.
   */
  backUp(request: {
    readonly id: number;
    readonly name: string;
    readonly isLastAttempt: boolean;
  }): Promise<BackupResult>;
}
