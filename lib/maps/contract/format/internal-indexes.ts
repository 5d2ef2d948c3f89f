/**
 * Recognizes the indexes of job queues and served tables by their stored definitions, so that every
 * process and every import treats them alike.
 *
 * These indexes never fail. An item that they cannot store is neither a job nor a table item, and must
 * not stop the queue or the table. A backfill skips such an item, and a write of one is rejected.
 */

/** The index that orders the jobs of a queue. */
export const QUEUE_INDEX = { name: 'line', fields: ['priority', 'place'] } as const;

/** The name of the codec of a served table's items. */
export const TABLE_ITEM_CODEC = 'dynamodb item';

interface Definition {
  readonly name: string;
  readonly fields: readonly string[];
  readonly codec: string;
}

export function isQueueIndex({ name, fields }: Definition): boolean {
  if (name !== QUEUE_INDEX.name || fields.length !== QUEUE_INDEX.fields.length) return false;
  return QUEUE_INDEX.fields.every((field, at) => field === fields[at]);
}

export function isInternalIndex(index: Definition): boolean {
  return index.codec === TABLE_ITEM_CODEC || isQueueIndex(index);
}
