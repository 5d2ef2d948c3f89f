/**
 * The buckets that the web UI itself writes to. The `ringlet-` prefix keeps them apart from an
 * application's buckets.
 */

/** The bucket for the carts of the load generator. */
export const LOAD_BUCKET = 'ringlet-load';

/** The bucket for the keys that the Requests panel writes. */
export const REQUESTS_BUCKET = 'ringlet-page';

export function isOwnBucket(name: string): boolean {
  return name === LOAD_BUCKET || name === REQUESTS_BUCKET;
}
