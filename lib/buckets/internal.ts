/** The internals of buckets that adapters use. Nothing here is a stable API. */
export { clockOfBucket } from './bucket.ts';
