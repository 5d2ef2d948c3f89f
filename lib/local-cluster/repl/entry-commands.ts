/**
 * The REPL commands that read and write keys. They remember the context of each key that was read
 * or written, and the next `put` of that key uses it.
 */

import type { Key } from '../../core/base/key.ts';
import { InputError } from '../../terminal/exit.ts';
import { printable } from '../../terminal/output.ts';
import {
  type CollectionRef,
  type CommandOutput,
  done,
  type Entries,
  type ReplCommand,
  type ReplCommands,
  type ReplTarget,
  type Screen,
  type ShownItem,
  type WatchedChange,
} from './command.ts';
import { isNumber } from './map-keys.ts';
import { withIndexHint, withValueHint } from './query-hints.ts';
import { resolveCollection } from './resolve-collection.ts';
import type { Selection } from './selection.ts';

/** The maximum number of keys that `keys`, `find` and `find-values` list. */
const KEY_COUNT_MAX = 1000;

/** `find-values` ends its list once the values have this length in total. */
const VALUES_LENGTH_MAX = 4_000_000;

/** The maps of the DynamoDB server: its catalogs, and those named after the ID of a table or backup. */
const DYNAMODB_MAP =
  /^dynamodb (?:(?:(?:dropped )?tables|backups|client tokens|index positions|sequence)$|[\da-f]{8,}-)/;

/** The number of most recent changes that `watch` displays. */
const CHANGE_COUNT = 10;

/** Creates the commands that read, write, list and count keys, and those that select a map or bucket. */
export function entryCommands(
  target: ReplTarget,
  screen: Screen | null,
  selection: Selection,
): ReplCommands {
  const { buckets, maps } = target;
  const showKey = (key: string): string =>
    selection.collection.kind === 'map' ? showItemName(key) : quoteUnprintable(key);
  const usedKinds = new Map<string, CollectionRef['kind']>();
  return {
    set: {
      usage: 'KEY VALUE',
      about:
        'write a value, replacing whatever the key has; to store a Date in a new field, write its final Z as \\u005a',
      async run(key, value) {
        const { context } = await selection.entries.set(key!, value!);
        selection.remember(key!, context);
        return { text: ['stored'], result: { stored: true, hasSiblings: false } };
      },
    },
    get: {
      usage: 'KEY',
      about: 'read a key; in a bucket, concurrent values (siblings) are printed one per line',
      async run(key) {
        const { siblings, context } = await selection.entries.get(key!);
        selection.remember(key!, context);
        // A single value keeps its line breaks, because they cannot be mistaken for siblings.
        const isText = siblings.length === 1 && isPrintable(siblings[0]!.replace(/[\n\t]/g, ''));
        const text = isText ? siblings : siblings.map(quoteUnprintable);
        return { text: siblings.length === 0 ? ['(nothing)'] : text, result: siblings };
      },
    },
    put: {
      usage: 'KEY VALUE',
      about:
        'like set, but detects conflicts: if another client has changed the key since you last read or wrote it, a map rejects the write and a bucket keeps both values as siblings',
      async run(key, value) {
        const { context } = await selection.entries.put(key!, value!, {
          context: selection.contextOf(key!),
        });
        selection.remember(key!, context);
        const hasSiblings = context === undefined;
        return {
          text: [
            hasSiblings
              ? 'stored; the key also has concurrent values (siblings), which `get` shows'
              : 'stored',
          ],
          result: { stored: true, hasSiblings },
        };
      },
    },
    delete: {
      usage: 'KEY',
      about: 'delete a key',
      async run(key) {
        await selection.entries.delete(key!);
        selection.remember(key!, undefined);
        return done('deleted');
      },
    },
    keys: {
      usage: '[PREFIX]',
      about: 'list up to 1,000 keys, optionally only those with a prefix',
      async run(prefix = '') {
        const keys = selection.entries.keys({ prefix, limit: KEY_COUNT_MAX + 1 });
        return list(
          keys,
          selection.entries,
          showKey,
          '(more keys not shown; use `keys PREFIX` to narrow the list)',
        );
      },
    },
    find: {
      usage: 'INDEX [VALUE]',
      about:
        'list the keys of a map in the order of a secondary index, optionally only those with this index value',
      async run(index, value) {
        const keys = selection.entries.find?.(index!, value, KEY_COUNT_MAX + 1);
        const output = await list(
          keys ?? rejectBucket('indexes'),
          selection.entries,
          showKey,
          '(more keys not shown)',
        );
        return withValueHint(output, value);
      },
    },
    'find-values': {
      usage: 'INDEX [VALUE]',
      about: 'like find, but also print the value of each key',
      async run(index, value) {
        const items = selection.entries.findItems?.(index!, value, KEY_COUNT_MAX + 1);
        return withValueHint(await listItems(items ?? rejectBucket('indexes')), value);
      },
    },
    count: {
      usage: '[PREFIX]',
      about: 'count the keys, optionally only those with a prefix',
      async run(prefix = '') {
        const { entries } = selection;
        const output = await counted(entries.count?.({ prefix }) ?? countKeys(entries, prefix));
        return withIndexHint(output, entries, prefix);
      },
    },
    'count-group': {
      usage: 'NAME',
      about: 'count the items in a group of a map',
      async run(group = '') {
        return counted(selection.entries.count?.({ group }) ?? rejectBucket('groups'));
      },
    },
    'count-index': {
      usage: 'INDEX [VALUE]',
      about:
        'count the entries of a secondary index, optionally only those with this index value; an array field has one entry for each element',
      async run(index, value) {
        const counting = selection.entries.countFound?.(index!, value);
        return withValueHint(await counted(counting ?? rejectBucket('indexes')), value);
      },
    },
    watch: {
      usage: '[PREFIX]',
      about: 'show changes to a map live, until you press Enter',
      async run(prefix = '') {
        const { entries } = selection;
        if (entries.watch === undefined)
          throw new InputError('Buckets cannot be watched. Switch to a map with `use map NAME`.');
        if (screen === null)
          throw new InputError(
            '`watch` needs an interactive terminal, so it cannot be used in a script or with --json.',
          );
        return showChanges(entries.watch(prefix), screen);
      },
    },
    use: {
      usage: '[map|bucket] NAME',
      about: 'switch to another map or bucket',
      async run(first = '', second) {
        usedKinds.set(selection.collection.name, selection.collection.kind);
        const { collection, note } = await resolveCollection([first, second], target, usedKinds);
        selection.use(collection);
        const text = `${collection.kind} ${quoteUnprintable(collection.name)}${note === null ? '' : ` (${note})`}`;
        return { text: [text], result: collection };
      },
    },
    drop: {
      usage: 'NAME',
      about: 'permanently delete a map with all its items, its indexes and its recorded key type',
      async run(name = '') {
        if (DYNAMODB_MAP.test(name)) {
          throw new InputError(
            'This map belongs to the DynamoDB server. To delete a table, send it a DeleteTable request.',
          );
        }
        const map: CollectionRef = { kind: 'map', name };
        const { hadKeyType, ...result } = await target.open(map, selection.settings).drop!();
        const { collection } = selection;
        if (collection.kind === 'map' && collection.name === name) selection.use(map);
        const { items, indexes } = result;
        if (items + indexes > 0)
          return { text: [`dropped map ${name} (items: ${items}, indexes: ${indexes})`], result };
        if (hadKeyType) return { text: [`dropped the key type of the empty map ${name}`], result };
        if ((await buckets()).includes(name))
          throw new InputError(`\`${name}\` is a bucket, and only maps can be dropped.`);
        return { text: [`nothing to drop: map ${name} has no items or indexes`], result };
      },
    },
    maps: listing('list the maps that are not empty', maps),
    buckets: listing('list the buckets that are not empty', buckets),
  };
}

/** Displays the most recent changes live, until the user stops the view. */
async function showChanges(
  changes: AsyncGenerator<WatchedChange, void, void>,
  screen: Screen,
): Promise<CommandOutput> {
  const seen: WatchedChange[] = [];
  const textOf = () =>
    seen.length === 0
      ? ['(no changes yet)']
      : seen.map(
          ({ key, value }) => `${showItemName(key)} ${quoteUnprintable(value ?? '(deleted)')}`,
        );
  let failure: unknown = null;
  const read = async () => {
    for await (const change of changes) {
      seen.push(change);
      if (seen.length > CHANGE_COUNT) seen.shift();
    }
  };
  read().catch((error: unknown) => {
    failure = error;
  });
  while (failure === null && (await screen.show(textOf())));
  screen.clear();
  void changes.return();
  if (failure !== null) throw failure;
  return { text: textOf(), result: seen };
}

/**
 * Returns the output for a list of keys. Among numbers, its text quotes a string that looks like a number.
 * @param more The line that is appended if the list is truncated.
 */
async function list(
  found: AsyncIterable<Key | number>,
  entries: Entries,
  show: (key: string) => string,
  more: string,
): Promise<CommandOutput> {
  const keys: (string | number)[] = [];
  for await (const key of found)
    keys.push(typeof key === 'object' ? `${Buffer.from(key).toString('hex')} (hex)` : key);
  const isAmbiguous = (key: string | number) => typeof key === 'string' && isNumber(key);
  const needsQuotes =
    keys.some(isAmbiguous) &&
    (keys.some((key) => typeof key === 'number') || (await entries.hasNumberType?.()) === true);
  const shown = keys.slice(0, KEY_COUNT_MAX);
  const text = shown.map((key) =>
    needsQuotes && isAmbiguous(key) ? `"${key}"` : show(String(key)),
  );
  if (keys.length > shown.length) text.push(more);
  return { text: keys.length === 0 ? ['(none)'] : text, result: shown.map(String) };
}

/** Returns the output for a list of items, with a key and its value on each line. */
async function listItems(found: AsyncIterable<ShownItem>): Promise<CommandOutput> {
  const [items, text]: [ShownItem[], string[]] = [[], []];
  let length = 0;
  for await (const item of found) {
    if (items.length === KEY_COUNT_MAX || length >= VALUES_LENGTH_MAX)
      return { text: [...text, '(more items not shown)'], result: items };
    items.push(item);
    text.push(`${showItemName(item.key)} ${quoteUnprintable(item.value)}`);
    length += item.value.length;
  }
  return { text: items.length === 0 ? ['(none)'] : text, result: items };
}

async function counted(counting: Promise<number>): Promise<CommandOutput> {
  const count = await counting;
  return { text: [String(count)], result: count };
}

async function countKeys(entries: Entries, prefix: string): Promise<number> {
  let count = 0;
  for await (const _ of entries.keys({ prefix, limit: Number.MAX_SAFE_INTEGER })) count++;
  return count;
}

function rejectBucket(feature: 'indexes' | 'groups'): never {
  throw new InputError(`Buckets have no ${feature}. Switch to a map with \`use map NAME\`.`);
}

function isPrintable(text: string): boolean {
  return printable(text) === text;
}

/** Formats text that has control characters as a JSON string, which a command accepts as an argument. */
function quoteUnprintable(text: string): string {
  return isPrintable(text) ? text : printable(JSON.stringify(text));
}

/** Works like {@link quoteUnprintable} for the key of a map item, which may already be JSON. */
function showItemName(name: string): string {
  return /^[[{"]/.test(name) ? printable(name) : quoteUnprintable(name);
}

function listing(about: string, list: () => Promise<readonly string[]>): ReplCommand {
  return {
    about,
    async run() {
      const names = await list();
      return { text: names.length === 0 ? ['(none)'] : names.map(quoteUnprintable), result: names };
    },
  };
}
