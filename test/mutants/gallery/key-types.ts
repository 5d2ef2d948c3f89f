/** Mutants of recorded key types, of the tools that use them, and of the guarantees of filters. */
import { detectedIn, type Mutant } from '../mutant.ts';

const stores = detectedIn('stores/cluster');
const clients = detectedIn('stores/client');
const records = detectedIn('sim/recorded-key-types');
const tools = detectedIn('threads/requests/ordered-keys');
const listings = detectedIn('sim/isolation/listing-states');

const guard = 'lib/maps/contract/store/key-type-guard.ts';
const definitions = 'lib/maps/sequencer/index/index-definitions.ts';
const keyTypes = 'lib/maps/sequencer/index/key-types.ts';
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
    [guard, 'if (isRefuted(declared))', 'if (false)'],
  ),
  stores(
    'refuted-key-type-stays',
    'a wrong record outlives the last key of its type',
    'does not take over',
    [guard, '!canList(old, key) && isRefuted(old)', 'false'],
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
    'write-overtakes-key-type',
    'the first write is acknowledged before the record',
    'survives a crash right after',
    [keyTypes, 'Promise.race([this.save(map), patience])', 'Promise.race([this.save(map), null])'],
  ),
  records(
    'write-waits-for-key-type',
    'the first write waits for an unavailable record',
    'does not need the partition',
    [keyTypes, 'Promise.race([this.save(map), patience])', 'this.save(map)'],
  ),
  records(
    'key-type-is-not-retried',
    'a record that an outage has prevented is never stored',
    'does not need the partition',
    [keyTypes, 'yield* sleep(time, RETRY_MS, true);', 'return;'],
  ),
  records(
    'recovery-reads-each-key-type',
    'recovery takes a round trip for each map',
    'few round trips',
    [definitions, 'listed.value === null ||', 'true ||'],
  ),
  stores('large-integer-key-passes', 'a rounded ID is accepted as a key', 'beyond 2^53', [
    'lib/maps/api/format/map-format.ts',
    '|| Number.isSafeInteger(part)',
    '|| true',
  ]),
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
    ['lib/local-cluster/repl/map-keys.ts', 'if (scanned.has(map.name)) return', 'return'],
  ),
  listings(
    'filter-counts-examined-items',
    'a filtered listing loses its state after 1,000 examined items',
    'until it has returned',
    [filtered, 'listRecords(map, selected, use)', 'listRecords(map, selected)'],
  ),
  listings(
    'filtered-listing-stays-pinned',
    'a long filtered listing never releases its snapshot',
    'until it has returned',
    ['lib/maps/api/reads/pinned-listing.ts', 'filter.returnedCount > LISTED_COUNT_MAX', 'false'],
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
