/** Formats the lost records in the reports of `ringlet inspect` and `ringlet recover`. */
import { type LostRecords, mayHaveCommits, type NodeReport } from '../../workers/internal.ts';
import { quote } from '../core/errors.ts';
import { formatCount, plural } from '../terminal/output.ts';

/** The maximum number of keys and ranges that are listed for each bucket or map. */
const LISTED_COUNT_MAX = 20;
const LISTED_PARTITIONS_MAX = 8;
const INDENT = ' '.repeat(11);

/** The writes that are lost with intents, or with the nodes that store them. */
export const LATEST_COMMITS = 'possibly all or part of the latest commits of any map';

/** Returns a heading for each bucket, map or kind of internal record, followed by its lost keys. */
export function lostRecordLines(records: readonly LostRecords[]): string[] {
  return [...Map.groupBy(records, subjectOf)].flatMap(([subject, group]) => {
    const keyed = group.filter(({ kind }) => kind === 'bucket' || kind === 'map');
    const lines = [...Map.groupBy(keyed, keysOf)].map(([keys, same]) =>
      same[0]!.key === undefined ? `${amountOf(same)}${keys}, ${partitionsOf(same)}` : keys,
    );
    const unnamed = group.filter(({ kind }) => kind === 'unknown');
    if (unnamed.length > 0) lines.push(amountIn(unnamed));
    const moreCount = lines.splice(LISTED_COUNT_MAX).length;
    if (moreCount > 0) lines.push(`and ${formatCount(moreCount)} more, which --json lists`);
    return [`lost     ${subject}`, ...lines.map((line) => INDENT + line)];
  });
}

/** Describes the loss of entire files or logs, which can affect any bucket or map. */
export function unboundedLossLine(nodes: readonly NodeReport[]): string {
  const names = nodes.flatMap(({ content }) => [
    ...(content?.buckets ?? []).map(({ bucket }) => `bucket ${quote(bucket)}`),
    ...(content?.maps ?? []).map(({ map }) => `map ${quote(map)}`),
  ]);
  const known = names.length === 0 ? '' : `, including ${[...new Set(names)].sort().join(', ')}`;
  return `at risk  an unknown number of keys of every bucket and map${known}`;
}

/** Returns a phrase such as `3 keys and up to 80 keys in 1 key range of map "users"`. */
export function summarizeLostRecords(records: readonly LostRecords[]): string {
  const ofData = records.filter(({ kind }) => ['bucket', 'map', 'unknown'].includes(kind));
  const parts = [...Map.groupBy(ofData, subjectOf)].map(([subject, group]) => {
    const ranges = group.filter(({ key }) => key === undefined);
    const keyCount = group.length - ranges.length;
    const counts = [
      ...(keyCount > 0 ? [plural(keyCount, 'key')] : []),
      ...(ranges.length > 0 ? [amountIn(ranges)] : []),
    ];
    const survivorCount = group.filter(
      ({ key, hasSurvivor }) => key !== undefined && hasSurvivor,
    ).length;
    const survivors =
      survivorCount > 0
        ? ` (${formatCount(survivorCount)} with a surviving value that may be outdated)`
        : '';
    return `${counts.join(' and ')} of ${subject}${survivors}`;
  });
  if (records.some(mayHaveCommits)) parts.push(LATEST_COMMITS);
  return parts.join(', ') || 'the records listed above';
}

function amountOf(ranges: readonly LostRecords[]): string {
  const countMax = ranges.reduce((sum, { count }) => sum + (count ?? Number.POSITIVE_INFINITY), 0);
  return Number.isFinite(countMax)
    ? `up to ${plural(countMax, 'key')}`
    : 'an unknown number of keys';
}

/** A corrupt page takes the same range from many partitions, which counts as one range. */
function amountIn(ranges: readonly LostRecords[]): string {
  return `${amountOf(ranges)} in ${plural(new Set(ranges.map(keysOf)).size, 'key range')}`;
}

function subjectOf({ kind, name, queue, isApplied }: LostRecords): string {
  const map = name === null ? 'any map' : `map ${quote(name)}`;
  switch (kind) {
    case 'bucket':
      return `bucket ${quote(name!)}`;
    case 'map':
      if (queue === undefined) return map;
      return `job queue ${quote(queue)}${queue === name ? '' : ` (${map})`}`;
    case 'index':
      return `index entries of ${map} (they are rebuilt)`;
    case 'index-definition':
      return `index definitions of ${map} (the \`indexes\` option declares them again)`;
    case 'transaction':
      return isApplied === true
        ? 'transaction intents (they were applied before the last shutdown, so no commit is lost)'
        : 'transaction intents (the latest acknowledged commits of any map may be missing or partly applied)';
    case 'sequence':
      return 'the reservation of sequence numbers (it is rebuilt)';
    default:
      return 'any bucket or map whose name is lost too';
  }
}

/** Describes a lost key, or the bounds of a lost range. */
function keysOf({ key, from = null, to = null, hasSurvivor }: LostRecords): string {
  if (key !== undefined)
    return `key ${showKey(key)}${hasSurvivor ? ' (a replica survives, but may be outdated)' : ''}`;
  const start = from === null ? '' : ` from ${showKey(from)}`;
  return `${start}${to === null ? '' : ` through ${showKey(to)}`}`;
}

/** Formats a key as JSON without control characters, so that it is safe to print. */
function showKey(key: unknown): string {
  return JSON.stringify(key).replace(
    /[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu,
    (character) => `\\u{${character.codePointAt(0)!.toString(16)}}`,
  );
}

function partitionsOf(records: readonly LostRecords[]): string {
  const partitions = [...new Set(records.map(({ partition }) => partition))];
  if (partitions.length === 1) return `in partition ${partitions[0]}`;
  return partitions.length > LISTED_PARTITIONS_MAX
    ? `in ${plural(partitions.length, 'partition')}`
    : `in partitions ${partitions.join(', ')}`;
}
