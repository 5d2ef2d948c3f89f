/** The interface between a bulk run (`play-workload.ts`) and its workloads. */
import type { Prng } from '../../../lib/core/base/prng.ts';
import type { HostTime } from '../../../lib/core/base/time.ts';
import type { Probe } from '../../../lib/core/runtime/actor.ts';
import type { KeyType } from '../../../lib/maps/contract/format/key-type.ts';
import type { Deployment } from './deployment.ts';

export interface WorkloadOptions {
  readonly deployment: Deployment;
  /** A sleep ends in the process in which it began, even if that process has crashed. */
  readonly time: HostTime;
  readonly random: Prng;
  readonly requestTimeoutMs: number;
  /** The size of the sequencer's caches. */
  readonly cacheBytes: number;
  readonly sometimes: Probe['sometimes'];
  readonly report: (problem: string, timeline?: readonly string[]) => void;
  /** Draws the variants of the queries (`query-variants.ts`), or is `null` if the run has none. */
  readonly variants: Prng | null;
  /** The key type of the range and isolation workloads. */
  readonly keyType: KeyType | undefined;
  readonly log: (line: string) => void;
}

export interface Workload {
  /** Makes some calls while faults are injected. */
  playRound(): Promise<void>;
  /** Returns the steps that follow the faults. Each returns false if it failed and must be retried. */
  finalSteps(): readonly (() => Promise<boolean>)[];
  /** Checks the recorded history. */
  check(): void;
}
