/** Mutants of the adapters for Keyv, abstract-level and sessions, and of the checks for an empty table. */
import { detectedIn, type Mutant } from '../mutant.ts';

const adapters = 'lib/adapters';
const inMove = detectedIn('threads/programs/adapter-move');
const inAdapters = detectedIn('threads/programs/adapters');
const inSessions = detectedIn('threads/programs/session');

export const adapterMutants: readonly Mutant[] = [
  inMove(
    'adapter-move-ignores-hints',
    'a bucket is moved before hinted handoff, so its latest writes are lost',
    'a cluster waits for hinted handoff',
    [`${adapters}/bucket-reader.ts`, 'await awaitHandoff(source, target);'],
  ),
  inMove(
    'adapter-move-trusts-a-majority',
    'a move with a node down misses the writes that only one replica node has',
    'that only one replica node has',
    [`${adapters}/bucket-reader.ts`, 'await this.source.repair({ bucket: this.bucket.name });'],
  ),
  inMove(
    'adapter-move-commits-a-stale-step',
    'a slow process restores keys that were deleted after the move',
    'a delayed step 2',
    [`${adapters}/adapter-record.ts`, 'if (!isCurrent) return values;'],
  ),
  inMove(
    'adapter-move-empties-the-bucket',
    'a move deletes values that the application may have written',
    'the move keeps all values',
    [`${adapters}/bucket-move.ts`, 'own.filter(values.isRecognized)', 'own'],
  ),
  inAdapters(
    'keyv-outage-reads-as-missing',
    'Keyv 5 reports a stored key as missing during an outage',
    'in an outage',
    [`${adapters}/keyv.ts`, 'return throwingOnUse(error) as string;', 'throw error;'],
  ),
  inAdapters(
    'level-batch-is-not-atomic',
    'the writes of a batch are applied one by one',
    'no read sees a part of a batch',
    [
      `${adapters}/level-entries.ts`,
      'if (writes.length === 1) return write(writes[0]!);',
      'return writes.reduce<Promise<unknown>>((last, one) => last.then(() => write(one)), Promise.resolve());',
    ],
  ),
  detectedIn('threads/programs/adapter-names')(
    'keyv-write-is-rejected-in-a-callback',
    'a write of Keyv inside a transaction is rejected, and Keyv swallows the error',
    'a Keyv write takes effect',
    [`${adapters}/keyv.ts`, 'await startSideEffect(start)', 'await start()'],
  ),
  inSessions(
    'session-ignores-its-generation',
    'a request that is in flight overwrites a regenerated session',
    'replaces only the expected generation',
    [`${adapters}/session.ts`, ' && accepted.has(generationOf(current, id))'],
  ),
  inSessions(
    'session-is-lost-in-a-transaction',
    'the session of a response that is sent inside a transaction is not saved',
    'sent inside a transaction',
    [
      `${adapters}/session.ts`,
      'startSideEffect(() => withCallbackValues(OBJECT_FACTOR * byteCount, update))',
      'update()',
    ],
  ),
  detectedIn('cli/move')(
    'move-stops-at-an-empty-page',
    'a migration takes a table for empty because its first page is, and overwrites its items',
    'a target is not empty because',
    ['lib/dynamodb/move/table-access.ts', '      after = page.LastEvaluatedKey;\n'],
  ),
  detectedIn('threads/table/errors')(
    'table-is-claimed-after-an-empty-page',
    'openTable() claims a table of another application because its first page is empty',
    'although its first page is empty',
    ['lib/dynamodb/maps/table-setup.ts', 'after = page.LastEvaluatedKey;'],
  ),
];
