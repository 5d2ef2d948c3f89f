/** Mutants of recorded key types, of the tools that use them, and of the guarantees of filters. */
import { detectedIn, type Mutant } from '../mutant.ts';

const stores = detectedIn('stores/cluster');
const clients = detectedIn('stores/client');
const records = detectedIn('sim/recorded-key-types');
const tools = detectedIn('threads/requests/ordered-keys');
const imports = detectedIn('threads/requests/import-keys');
const tables = detectedIn('threads/table/first-typed-writes');

const samples = 'lib/maps/contract/store/key-samples.ts';
const guard = 'lib/maps/contract/store/key-type-guard.ts';
const definitions = 'lib/maps/sequencer/index/index-definitions.ts';
const keyTypes = 'lib/maps/sequencer/index/key-types.ts';
const importedKeys = 'lib/cluster/import-keys.ts';
const filtered = 'lib/maps/api/calls/filtered-listings.ts';

export const keyTypeMutants: readonly Mutant[] = [
  stores(
    'plain-set-skips-key-type',
    'the fast path of a set does not check its key',
    'each kind of write is checked',
    ['lib/maps/sequencer/pipeline/change-runner.ts', 'keyTypes.concerns(keys[0]!, action) ||'],
  ),
  stores(
    'transaction-drops-key-type',
    'a callback transaction records no key type',
    'each kind of write records',
    ['lib/maps/api/transactions/view-state.ts', 'indexer, keyType },', 'indexer },'],
  ),
  clients(
    'client-drops-key-type',
    'the write of another thread records no key type',
    'each kind of write records',
    ['workers/transport/request-callbacks.ts', '      keyType,\n'],
  ),
  stores(
    'number-takes-over-strings',
    'a wrong first write records its type',
    'does not take over',
    [guard, 'if (other !== undefined)', 'if (false)'],
  ),
  stores(
    'number-takes-over-mixed-keys',
    'a write records its type although the map also has strings',
    'does not take over',
    [guard, 'if (other !== undefined)', 'if (other !== undefined && isRefuted(declared, sample))'],
  ),
  stores(
    'refuted-key-type-stays',
    'a wrong record outlives the last key of its type',
    'removes the record',
    [guard, 'isRefuted(old, sample)', 'false'],
  ),
  stores(
    'key-verdict-outlives-delete',
    'a verdict is reused after the key on which it depends has been deleted',
    'once the other keys are gone',
    [guard, 'this.evidence.has(key)', 'false'],
  ),
  stores(
    'write-overtakes-first-typed-write',
    'a write passes unchecked while an earlier write records a type',
    'binds the writes that are called after it',
    [guard, '|| this.firstChecks.has(name) '],
  ),
  stores(
    'transaction-checks-plain-keys-first',
    'a transaction writes a string before it records a number type',
    'in either order',
    [guard, 'of [true, false]', 'of [false, true]'],
  ),
  stores('drop-keeps-key-type', 'a drop does not forget the key type', 'a drop forgets it', [
    definitions,
    'this.changeKeyType(map, null);',
  ]),
  records(
    'removed-index-erases-key-type',
    'the removal of the last index deletes the key type',
    'keep each other',
    [definitions, 'hasDefinitions(map) || keyType !== null', 'hasDefinitions(map)'],
  ),
  records(
    'close-overtakes-key-type',
    'an export and a close do not wait for a record',
    'an export and a close do',
    [keyTypes, 'if (!this.isSaving) return true;', 'return true;'],
  ),
  records(
    'unknown-sample-counts-as-empty',
    'a write in an outage records its type without a sample',
    'without a sample',
    [
      samples,
      'count: count + 1, retryMs });\n      return null;',
      'count: count + 1, retryMs });\n      return [];',
    ],
  ),
  records(
    'late-sample-is-discarded',
    'a map whose samples are slow never gets a record',
    'late samples',
    [guard, 'void this.replace(map, null, type);', 'return;'],
  ),
  records(
    'late-sample-outlives-drop',
    'a late sample records the type of a dropped map',
    'a sample that arrives',
    [
      'lib/maps/sequencer/access/open-indexes.ts',
      'if (name === null) sequencer.keyTypes.onDrop(map);',
    ],
  ),
  tables(
    'late-sample-outlives-table-drop',
    'a late sample records the type of a map that was dropped from a table',
    'a sample that arrives',
    ['lib/dynamodb/maps/table-indexes.ts', 'if (index === null) keyTypes.onDrop(name);'],
  ),
  records(
    'key-type-is-not-retried',
    'a record that an outage has prevented is never stored',
    'are retried',
    [keyTypes, 'if (!this.isRetrying) void this.retry();'],
  ),
  stores(
    'failed-write-records-key-type',
    'a write that fails records its type',
    'that fails records no',
    [
      'lib/maps/sequencer/pipeline/change-runner.ts',
      "end(change?.outcome === 'done' && change.result !== null)",
      'end(true)',
    ],
  ),
  tables('each-first-write-stores-key-type', 'each write of a burst changes the record', 'share', [
    guard,
    'if (replacements.has(map)) return replacements.get(map)!;',
  ]),
  records(
    'recovery-reads-each-key-type',
    'recovery takes a round trip for each map',
    'few round trips',
    [definitions, 'listed.value === null ||', 'true ||'],
  ),
  stores('large-integer-key-passes', 'a rounded ID is accepted as a key', 'beyond 2^53', [
    'lib/core/base/item-key.ts',
    '&& !Number.isSafeInteger(part)',
    '&& false',
  ]),
  imports(
    'import-records-contradicting-type',
    'an import records numbers for a map of strings',
    'contradicts the existing keys',
    [importedKeys, 'conflict === null ? keyType : earlier', 'keyType'],
  ),
  imports(
    'import-ignores-own-key-type',
    'an import does not check its keys against its own type',
    'against its own type',
    [importedKeys, "findKeyMismatch(map, { kind: 'recorded', signature }, key) === null", 'true'],
  ),
  imports(
    'full-export-loses-mixed-keys',
    'an import rejects the mixed keys of a full export',
    'imported whole',
    [importedKeys, 'null || isFullExport) return', 'null) return'],
  ),
  tools(
    'repl-ignores-key-type',
    'the REPL scans a map instead of using its record',
    'shows and accepts',
    ['lib/local-cluster/repl/map-keys.ts', "if (recorded !== null) return recorded === 'number';"],
  ),
  tools(
    'repl-guesses-key-type',
    'the REPL takes a number for a string in an outage',
    'without a record',
    [
      'lib/local-cluster/repl/map-keys.ts',
      "if (last !== undefined && (last !== 'no-numbers' || !isWrite)) return",
      'return',
    ],
  ),
  stores(
    'inherited-filter-is-ignored',
    'a method of a class is not used as a filter',
    'a method of a class',
    [filtered, "isInherited(Object(options), 'filter')", 'false'],
  ),
  stores(
    'cursor-lifts-page-bound',
    'an edited cursor makes a page examine any number of items',
    'rest of the offset',
    ['lib/maps/api/calls/item-filter.ts', 'Math.min(this.offset, restCount)', 'restCount'],
  ),
];
