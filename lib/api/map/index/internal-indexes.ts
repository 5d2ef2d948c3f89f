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

export function isInternalIndex(index: {
  readonly name: string;
  readonly fields: readonly string[];
  readonly codec: string;
}): boolean {
  const { name, fields, codec } = index;
  if (codec === TABLE_ITEM_CODEC) return true;
  return name === QUEUE_INDEX.name && JSON.stringify(fields) === JSON.stringify(QUEUE_INDEX.fields);
}
