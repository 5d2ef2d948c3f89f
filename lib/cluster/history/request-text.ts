/** Describes one recorded request: its values, their versions, and the part that each node took. */
import { VALUE_BYTES_MAX } from '../../client/request-log.ts';
import { type ActorAddress, splitRecordKey } from '../../core/base/address.ts';
import { ByteReader, binaryStringOf } from '../../core/base/bytes.ts';
import { publicKey } from '../../core/base/key.ts';
import { shortList } from '../../core/base/short-list.ts';
import { ItemTag } from '../../core/clock/item-tag.ts';
import type { DottedSibling } from '../../core/clock/version-set.ts';
import { nodeOfActor, type VersionVector } from '../../core/clock/version-vector.ts';
import { versionOf } from '../../maps/api/format/item-version.ts';
import type { TraceSpan } from '../trace.ts';
import { createSpans } from '../trace-spans.ts';
import type { KeyState, PastRequest } from './request-history.ts';

export type NameOf = (node: ActorAddress) => string;

const VALUE_LENGTH_MAX = 40;

export function labelOf({ type, number, label }: PastRequest): string {
  return label ?? `${type} ${number}`;
}

/** Formats a bucket's version vector, or a single dot, as in `a:2,b:1`. */
export function describeVersion(vector: VersionVector, nameOf: NameOf): string {
  const entries = vector.map(
    ({ actor, counter }) => `${nameOf(nodeOfActor(actor) as ActorAddress)}:${counter}`,
  );
  return entries.sort().join(',');
}

/** Returns the label of a request for the start of a sentence. */
export function subjectOf(request: PastRequest): string {
  return capitalized(labelOf(request));
}

export function capitalized(text: string): string {
  return text.replace(/./, (first) => first.toUpperCase());
}

/** Returns a phrase such as "node a" or "nodes a, b". */
export function describeNodes(nodes: readonly string[]): string {
  return `${nodes.length > 1 ? 'nodes' : 'node'} ${shortList(nodes.toSorted())}`;
}

export function isOfMap({ key }: KeyState): boolean {
  return splitRecordKey(key).kind === 'map';
}

export function describeValue(
  request: KeyState,
  { value: complete, expiresMs }: DottedSibling,
): string {
  const value = complete?.subarray(0, VALUE_BYTES_MAX) ?? null;
  const reader = value && isOfMap(request) ? new ByteReader(value) : null;
  if (value === null || (reader && reader.uint8() !== ItemTag.held)) return '(deleted)';
  if (expiresMs <= (Number.isFinite(request.endMs) ? request.endMs : request.startMs))
    return '(expired)';
  reader?.varint();
  const binary = binaryStringOf(reader ? reader.raw(reader.remaining) : value);
  const isCut = value.length === VALUE_BYTES_MAX;
  const text = publicKey(isCut ? binary.replace(/[\xc0-\xff][\x80-\xbf]*$/, '') : binary);
  if (typeof text !== 'string' || /[^\P{Cc}\s]/u.test(text)) return '(binary)';
  const line = /^[[{"\d-]/.test(text) ? text.replace(/\s+/g, ' ') : JSON.stringify(text);
  return isCut || line.length > VALUE_LENGTH_MAX ? `${line.slice(0, VALUE_LENGTH_MAX)}…` : line;
}

/** Returns the values with their versions, as in `"book" (a:1) and "pen" (b:1)`, and the error, if any. */
export function describeResult(request: PastRequest, nameOf: NameOf): string {
  const { type, siblings, error } = request;
  const values = (siblings ?? []).map((sibling) => {
    const { counter } = sibling;
    const version = () =>
      isOfMap(request) ? versionOf(counter) : describeVersion([sibling], nameOf);
    return `${describeValue(request, sibling)}${counter === 0 ? '' : ` (version ${version()})`}`;
  });
  const text = shortList(values, ' and ');
  if (error === null) return text || (siblings === null ? '(value not recorded)' : '(no value)');
  if (isOfMap(request) && !request.isCall) return `an internal attempt failed with ${error.code}`;
  const outcome = type === 'write' && !error.definite ? ', outcome unknown' : '';
  return `${request.isCall ? `the call of ${request.caller}()` : text} failed with ${error.code}${outcome}`.trimStart();
}

/** Returns the messages between nodes, and those of a write that needed no coordinator. */
function spansOf(
  { messages, replies }: PastRequest,
  nameOf: NameOf,
): Pick<TraceSpan, 'type' | 'to' | 'about' | 'status' | 'hasFailed' | 'endMs'>[] {
  return [
    ...replies.map(([node, status]) => ({
      ...{ type: 'copy' as const, to: nameOf(node), about: '', status, endMs: null },
      hasFailed: status !== 'stored' && status !== 'superseded',
    })),
    ...createSpans(messages, nameOf).spans,
  ];
}

/** Returns the settings of a request, and what each node did for it. */
export function describePath(request: PastRequest, nameOf: NameOf): string {
  const { type, quorum, location, coordinator, isCached, caller } = request;
  const steps = spansOf(request, nameOf).map(({ type, to, about, status, hasFailed }) => {
    const step = {
      copy: `replica on ${to}`,
      hint: `hint on ${to} for ${about}`,
      handoff: `hint delivered to ${to}`,
      repair: `read repair of ${to}`,
      forward: `forwarded to ${to}`,
    }[type as string];
    const isPlain = !hasFailed && status !== 'missing';
    return `${step ?? `read from ${to}`}${isPlain ? '' : ` (${status === 'no answer' ? 'no reply recorded' : status})`}`;
  });
  const kind = `${(quorum?.zone ?? null) !== null ? 'local ' : ''}${type === 'read' ? 'R' : 'W'}`;
  return [
    ...(type === 'read' && caller?.includes('while reading') ? ['before a write'] : []),
    ...(location === null ? [] : [`client at ${location}`]),
    ...(isCached ? ['served from a cache'] : []),
    ...(quorum === null ? [] : [`${kind}=${quorum.size} of ${quorum.n}`]),
    ...(coordinator === null ? [] : [`coordinator ${nameOf(coordinator)}`]),
    ...new Set(steps),
  ].join(', ');
}
