/**
 * The `ringlet/simulator` entry point: deterministic clusters that run in virtual time, for testing
 * your application's code. It does not depend on Node.js, so it also runs in a browser.
 */
import { type AsyncHooks, enableAsyncContext } from './core/base/async-context.ts';

export type { NamedPeerStats, NodeCounters } from '../actors/node.ts';
export type { BatchOperation, BatchOutcome } from './buckets/batch.ts';
export { Bucket, type ListedKey, type ListedValue } from './buckets/bucket.ts';
export { Counters, type CountersOptions } from './buckets/counters.ts';
export { Entry, type PutResult } from './buckets/entry.ts';
export type {
  BucketOptions,
  DeleteOptions,
  GetOptions,
  PutOptions,
  RequestOptions,
  Resolver,
  SetOptions,
  UpdateOptions,
} from './buckets/options.ts';
export { type FieldResolvers, resolvers } from './buckets/resolvers.ts';
export type { BucketsOptions } from './client/scans/names.ts';
export type { Page, PageOptions } from './client/scans/page.ts';
export type { ScanOptions } from './client/scans/scan.ts';
export { Session } from './client/session.ts';
export type {
  ClusterNetwork,
  LinkControl,
  LinkStats,
  MessageFilter,
  ObservedVerdict,
} from './cluster/cluster-network.ts';
export type { ClusterEvent, ClusterEvents } from './cluster/events.ts';
export type { NetworkFault } from './cluster/network-faults.ts';
export type { ReplicaView, SiblingView } from './cluster/replica-view.ts';
export type { ClusterRingMember } from './cluster/ring/ring-status.ts';
export type { Trace, TraceSpan, TraceSpanType } from './cluster/trace.ts';
export type { TraceOptions } from './cluster/tracing.ts';
export type { Codec } from './core/base/codec.ts';
export { bytes, string } from './core/base/codecs.ts';
export { json } from './core/base/json.ts';
export type { Key } from './core/base/key.ts';
export type { IndexedValue } from './core/base/ordered-value.ts';
export { Prng } from './core/base/prng.ts';
export type { LogicalWork, PhysicalWork, WorkCounts } from './core/base/work-counts.ts';
export type { Background } from './core/config/background.ts';
export type { ClusterConfig } from './core/config/cluster-config.ts';
export type { ClusterOptions, MigrationProgress } from './core/config/cluster-options.ts';
export type { Durability } from './core/config/durability.ts';
export type { Limits } from './core/config/limits.ts';
export type { MemoryPlan } from './core/config/memory-plan.ts';
export type { NodeOptions } from './core/config/node-options.ts';
export type { Replication } from './core/config/replication.ts';
export { errorCodes } from './core/error-codes.ts';
export { type ErrorCode, isRingletError, RingletError } from './core/errors.ts';
export type { LinkSettings, RuleVerdict } from './core/network/rules.ts';
export type { DiskReport, FolderReport } from './core/runtime/host.ts';
export type { TransferStatus } from './core/runtime/transfer.ts';
export type { CheckedConditions } from './maps/api/options/checked-conditions.ts';
export type { CheckedIndexes, CheckedPath } from './maps/api/options/checked-indexes.ts';
export { withExpiry } from './maps/api/options/expiry.ts';
export type {
  IndexConditions,
  IndexQuery,
  ItemListOptions,
  ListedItem,
  ListOptions,
  MapOptions,
  MapPageOptions,
  WatchOptions,
  WithIndexesOptions,
  WithIndexName,
} from './maps/api/options/options.ts';
export type { ClusterMap } from './maps/api/public/cluster-map.ts';
export type { SnapshotOptions } from './maps/api/transactions/run-snapshot.ts';
export type { InteractiveTransactionOptions } from './maps/api/transactions/run-transaction.ts';
export type {
  Snapshot,
  SnapshotMap,
  Transaction,
  TransactionMap,
} from './maps/api/transactions/views.ts';
export type { ItemChange, ItemChanges } from './maps/api/watch/changes.ts';
export type { IndexDefinition, IndexOptions } from './maps/contract/format/index-options.ts';
export { type FaultKind, faultKinds } from './simulator/model-host/plan/plan.ts';
export { describeFailure, type SimulateReport, simulate } from './simulator/model-host/simulate.ts';
export type {
  ShrunkFailure,
  SimulatedSession,
  SimulateFailure,
  SimulateOptions,
  SimulateScope,
} from './simulator/model-host/simulate-options.ts';
export {
  type SimulatedClient,
  SimulatedCluster,
  type SimulatedClusterHooks,
  type SimulatedClusterOptions,
} from './simulator/model-host/simulated-cluster.ts';
export type {
  SimulatedImage,
  SimulatedNode,
  SimulatedNodeStats,
} from './simulator/model-host/simulated-node.ts';
export type { WorldObserver } from './simulator/model-host/world/observers.ts';
export type { SchedulerOptions } from './simulator/model-host/world/scheduler.ts';
export type { World } from './simulator/model-host/world/world.ts';

interface NodeGlobals {
  readonly process?: {
    getBuiltinModule?(id: 'node:async_hooks'): AsyncHooks;
  };
}

// A static import of this module would fail in a browser.
const asyncHooks = (globalThis as NodeGlobals).process?.getBuiltinModule?.('node:async_hooks');
if (asyncHooks !== undefined) enableAsyncContext(asyncHooks);
