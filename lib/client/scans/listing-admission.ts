/** The part of a client's admission control (`admission.ts`) that buckets and the listings of names use. */

import type { Batches } from '../../core/base/batches.ts';
import type { CallBudget } from '../../core/base/call-budget.ts';
import type { TrackedCalls } from '../../core/base/tracked-calls.ts';
import type { RequestSettings } from '../request.ts';

export interface ListingAdmission {
  readonly tracked: TrackedCalls;
  readonly budget: CallBudget;
  listing<Found>(
    query: { readonly caller: string; readonly map: string; readonly settings: RequestSettings },
    open: () => Batches<Found>,
  ): Batches<Found>;
  awaitEarlier(caller: string, settings: RequestSettings): Promise<void>;
}
