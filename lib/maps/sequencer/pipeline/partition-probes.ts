/**
 * Checks that partitions are available before a shared commit depends on them (`pipeline.ts`). A probe is a quorum
 * read. It starts when a change is staged, so no lock is held while it runs, and all changes share it.
 */
import type { PartitionId } from '../../../core/base/address.ts';
import type { Steps } from '../../../core/base/steps.ts';
import type { StepTiming } from '../../../core/base/time.ts';
import type { ItemLocation } from '../../contract/format/item.ts';
import type { ItemRequests } from '../requests/item-requests.ts';
import { SharedTask, type SharedWork } from '../requests/shared-work.ts';
import type { TimedSettings } from '../requests/timed-settings.ts';

interface PartitionProbesOptions {
  readonly time: StepTiming;
  readonly requests: ItemRequests;
  readonly work: SharedWork;
}

interface Probe {
  readonly task: SharedTask<boolean>;
  /** Later changes use the probe until this time. */
  readonly validity: { untilMs: number };
}

/** A partition that has answered a probe counts as available for this long. */
const VALID_MS = 100;
/** A probe gets this fraction of the timeout, so that the changes can still run again if it fails. */
const TIMEOUT_FRACTION = 1 / 4;

export class PartitionProbes {
  private readonly options: PartitionProbesOptions;
  private readonly probes = new Map<PartitionId, Probe>();

  constructor(options: PartitionProbesOptions) {
    this.options = options;
  }

  /** Returns a running or recent probe of a record's partition, or starts one. Its result is true if it succeeds. */
  of(location: ItemLocation, settings: TimedSettings): SharedTask<boolean> {
    const known = this.probes.get(location.partition);
    if (known !== undefined && known.validity.untilMs > this.options.time.nowMs) return known.task;
    const validity = { untilMs: Number.POSITIVE_INFINITY };
    const task = new SharedTask(this.probe(location, settings, validity));
    this.probes.set(location.partition, { task, validity });
    return task;
  }

  private *probe(
    location: ItemLocation,
    settings: TimedSettings,
    validity: Probe['validity'],
  ): Steps<boolean> {
    const { time, requests, work } = this.options;
    const own = work.settingsFor(settings);
    const endMs = time.nowMs + TIMEOUT_FRACTION * (own.endMs - time.nowMs);
    try {
      yield* requests.read(location, { ...own, endMs, readsOnlyNodes: true });
      validity.untilMs = time.nowMs + VALID_MS;
      return true;
    } catch {
      validity.untilMs = 0;
      return false;
    }
  }
}
