/** The part of a client's admission control (`admission.ts`) that the listings of buckets and names use. */
import type { Batches } from '../../core/base/batches.ts';
import type { RequestSettings } from '../client/request.ts';

export interface ListingAdmission {
  listing<Found>(
    query: { readonly caller: string; readonly map: string; readonly settings: RequestSettings },
    open: () => Batches<Found>,
  ): Batches<Found>;
  awaitWrites(caller: string, settings: RequestSettings): Promise<void>;
}
