/**
 * The `ringlet/simulator` entry point: deterministic clusters that run in virtual time, for testing
 * your application's code. It does not depend on Node.js, so it also runs in a browser.
 */
import { type AsyncHooks, enableAsyncContext } from './core/base/async-context.ts';

export type { NamedPeerStats, NodeCounters } from '../actors/node.ts';
export type { BatchOperation, BatchOutcome } from './api/bucket/batch.ts';
export { Bucket, type ListedKey, type ListedValue } from './api/bucket/bucket.ts';
export { Counters, type CountersOptions } from './api/bucket/counters.ts';
export { Entry, type PutResult } from './api/bucket/entry.ts';
export type { BucketsOptions } from './api/bucket/names.ts';
export type {
  BucketOptions,
  DeleteOptions,
  GetOptions,
  PutOptions,
  RequestOptions,
  Resolver,
  SetOptions,
  UpdateOptions,
} from './api/bucket/options.ts';
export type { Page, PageOptions } from './api/bucket/page.ts';
export { type FieldResolvers, resolvers } from './api/bucket/resolvers.ts';
export type { ScanOptions } from './api/bucket/scan.ts';
export { Session } from './api/client/session.ts';
export type {
  ClusterNetwork,
  LinkControl,
  LinkStats,
  MessageFilter,
  ObservedVerdict,
} from './api/cluster/cluster-network.ts';
export type { ClusterEvent, ClusterEvents } from './api/cluster/events.ts';
export type { NetworkFault } from './api/cluster/network-faults.ts';
export type { ReplicaView, SiblingView } from './api/cluster/replica-view.ts';
export type { ClusterRingMember } from './api/cluster/ring/ring-status.ts';
export type { Trace, TraceSpan, TraceSpanType } from './api/cluster/trace.ts';
export type { TraceOptions } from './api/cluster/tracing.ts';
export type { CheckedConditions } from './api/map/options/checked-conditions.ts';
export type { CheckedIndexes, CheckedPath } from './api/map/options/checked-indexes.ts';
export { withExpiry } from './api/map/options/expiry.ts';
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
} from './api/map/options/options.ts';
export type { ClusterMap } from './api/map/public/cluster-map.ts';
export type {
  InteractiveTransactionOptions,
  SnapshotOptions,
} from './api/map/transactions/run-in-view.ts';
export type {
  Snapshot,
  SnapshotMap,
  Transaction,
  TransactionMap,
} from './api/map/transactions/views.ts';
export type { ItemChange, ItemChanges } from './api/map/watch/changes.ts';
export type { Codec } from './core/base/codec.ts';
export { bytes, string } from './core/base/codecs.ts';
export { json } from './core/base/json.ts';
export type { Key } from './core/base/key.ts';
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
export type { IndexDefinition, IndexOptions } from './map-contract/format/map-index.ts';
export type { IndexedValue } from './map-contract/format/ordered-value.ts';
export { drawPlan } from './sim/plan/draw-plan.ts';
export { type FaultKind, faultKinds, type Plan } from './sim/plan/plan.ts';
export {
  describeFailure,
  type SimulatedSession,
  type SimulateFailure,
  type SimulateOptions,
  type SimulateReport,
  type SimulateScope,
  simulate,
} from './sim/simulate.ts';
export {
  type SimulatedClient,
  SimulatedCluster,
  type SimulatedClusterHooks,
  type SimulatedClusterOptions,
} from './sim/simulated-cluster.ts';
export type { SimulatedImage, SimulatedNode, SimulatedNodeStats } from './sim/simulated-node.ts';
export { type RunHooks, runSeed, type SeedReport, type Violation } from './sim/swarm/run-seed.ts';
export type { WorldObserver } from './sim/world/observers.ts';
export type { SchedulerOptions } from './sim/world/scheduler.ts';
export type { World } from './sim/world/world.ts';

interface NodeGlobals {
  readonly process?: {
    getBuiltinModule?(id: 'node:async_hooks'): AsyncHooks;
  };
}

// A static import of this module would fail in a browser.
const asyncHooks = (globalThis as NodeGlobals).process?.getBuiltinModule?.('node:async_hooks');
if (asyncHooks !== undefined) enableAsyncContext(asyncHooks);
