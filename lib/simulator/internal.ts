/**
 * An internal entry point that the package does not export. It exposes the simulator and protocol
 * internals that `ringlet sim`, the web UI and the paper's experiments need. It has
 * no stability guarantee.
 *
 * Applications use `lib/simulator.ts` instead.
 */

export type { ClientWrite, RequestSettings } from '../client/client.ts';
export type { LoggedEvent, TimedEvent } from '../cluster/events.ts';
export { describeVersion, type NameOf } from '../cluster/history/request-text.ts';
export type { InspectedKey } from '../cluster/key-inspection.ts';
export { vectorOfToken } from '../core/clock/context-token.ts';
export { decodeVersionSet, siblingCount, vectorOf } from '../core/clock/version-set.ts';
export { drawExponential } from '../core/network/latency.ts';
export { resolveCommand } from '../core/network/resolve-command.ts';
export { describeAddress, describeKey } from '../core/protocol/describe.ts';
export { clientGet, MessageKind, type ProposedChange } from '../core/protocol/messages.ts';
export { PARTITION_COUNT_MAX, placePartitions } from '../core/ring/placement.ts';
export { PreferenceLists } from '../core/ring/preference-lists.ts';
export { createMembers, createRing, partitionOf, type Ring } from '../core/ring/ring.ts';
export { applyChanges, type RingChange } from '../core/ring/ring-change.ts';
export { countNear } from '../core/ring/spacing.ts';
export { stewardOf } from '../core/ring/steward.ts';
export { COORDINATOR_WORK, LoadEstimates, OwnLoad, REPLICA_WORK } from '../core/runtime/load.ts';
export { ReadChecker } from './model-host/checkers/read-checker.ts';
export { storedKeys } from './model-host/world/stored-keys.ts';
export { type ObservedEnvelope, World, type WorldOptions } from './model-host/world/world.ts';
export { SimulatedDisk } from './shared/disk/disk.ts';
export { Fingerprint } from './shared/fingerprint.ts';
export { createInstantBudget } from './shared/instant-budget.ts';
export {
  isSameProblem,
  lowering,
  type Move,
  removing,
  type Shrunk,
  shrinkSteps,
} from './shared/shrinker.ts';
export {
  type FailurePage,
  formatSeconds,
  formatStory,
  headingOf,
  STORY_LIMITS,
  type Story,
  type StoryRow,
  sectionOf,
} from './shared/story.ts';
