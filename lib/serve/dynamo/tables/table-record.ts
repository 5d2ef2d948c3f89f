/** The stored record of a table: its settings, its streams, and an id that no other table of its name has. */

import { hostTime } from '../../../../workers/system/host-time.ts';
import { CHANGE_TTL_MS } from '../changes/change-log.ts';
import type { KeySchema } from './key-schema.ts';
import type { SecondaryIndex } from './secondary-index.ts';
import type { Throughput } from './throughput-settings.ts';

/** A program may switch a stream on and off all day. The oldest go then. */
const ENDED_COUNT_MAX = 100;

/** The settings of a table that programs choose. */
export interface TableSettings extends Throughput {
  readonly keys: KeySchema;
  readonly billingMode: 'PROVISIONED' | 'PAY_PER_REQUEST';
  readonly isProtected: boolean;
  readonly indexes: readonly SecondaryIndex[];
  readonly stream: TableStream | null;
  /** The attribute that says when an item expires. */
  readonly expiryAttribute: string | null;
  readonly tags: Readonly<Record<string, string>>;
  readonly tableClass?: 'STANDARD' | 'STANDARD_INFREQUENT_ACCESS';
  /** The key that a program has chosen for the encryption; `null` after it has taken that back. */
  readonly encryptionKey?: string | null;
  /** For recovery to a point in time; `null` after a program has switched that off. */
  readonly recoveryDays?: number | null;
  /** The mode of Contributor Insights for each index, by its name, and for the table, as ''. */
  readonly insights?: Readonly<Record<string, string>>;
  /** The policies of the table and its streams, by their ARN. Nothing here enforces them. */
  readonly policies?: Readonly<Record<string, ResourcePolicy>>;
}

export interface ResourcePolicy {
  readonly text: string;
  readonly revision: string;
}

/** A table as it is stored. */
export interface TableRecord extends TableSettings {
  readonly id: string;
  readonly name: string;
  readonly createdMs: number;
  /** The latest first. Tables whose stream was never switched off lack it. */
  readonly endedStreams?: readonly EndedStream[];
}

/** The parts of a change that a stream shows. */
export type StreamView = 'NEW_IMAGE' | 'OLD_IMAGE' | 'NEW_AND_OLD_IMAGES' | 'KEYS_ONLY';

interface TableStream {
  readonly view: StreamView;
  /** Each stream of a table has a label of its own, the time when it began. */
  readonly label: string;
}

/** A stream that was switched off. It can be read for as long as the log keeps its changes. */
export interface EndedStream extends TableStream {
  /** Later changes are not in it. */
  readonly lastNumber: number;
  readonly endMs: number;
}

type Streams = Pick<TableRecord, 'stream' | 'endedStreams'>;

/** The streams that can be read, the latest first: the one that is on, and those that ended within the last day. */
export function streamsOf({
  stream,
  endedStreams = [],
}: Streams): readonly (TableStream | EndedStream)[] {
  const ended = endedStreams.filter(({ endMs }) => endMs + CHANGE_TTL_MS > hostTime.wallMs);
  return stream === null ? ended : [stream, ...ended];
}

/** @param lastNumber The number of the last change that the stream has. */
export function endStream(record: Streams, lastNumber: number): Streams {
  const [last, ...earlier] = streamsOf(record);
  const ended = { ...last!, lastNumber, endMs: hostTime.wallMs };
  const kept = earlier.slice(0, ENDED_COUNT_MAX - 1) as readonly EndedStream[];
  return { stream: null, endedStreams: [ended, ...kept] };
}
