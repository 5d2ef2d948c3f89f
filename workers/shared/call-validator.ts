/**
 * Validates the host calls and the frames of client processes before they reach the host or a
 * thread. Those components trust their input, so a malformed message could crash the host process.
 * Calls for map items are validated as they are decoded (`workers/transport/item-formats.ts`).
 */

import { type ActorAddress, ADDRESS_MAX } from '../../lib/core/base/address.ts';
import { MalformedError } from '../../lib/core/base/bytes.ts';
import { isNumber } from '../../lib/core/base/check.ts';
import { DISK_DELAY_MS_MAX } from '../../lib/core/config/disk-delay.ts';
import { REQUEST_TIMEOUT_MS_MAX } from '../../lib/core/config/durations.ts';
import { resolveCommand } from '../../lib/core/network/resolve-command.ts';
import { FrameReader } from '../../lib/core/protocol/frame.ts';
import {
  type Message,
  MessageKind,
  messageTraits,
  requesterOf,
} from '../../lib/core/protocol/messages.ts';
import type { HostHandle } from '../host/open-host.ts';
import type { ThreadHost } from '../host/thread-host.ts';
import { either, flag, integer, oneOf, type Schema, text, tuple } from '../transport/schemas.ts';

const SKEW_MS_MAX = 2 ** 53;

/**
 * Validates a frame from a client process. Threads trust all frames, as they normally come from
 * their own process.
 *
 * @throws {MalformedError} if the frame contains anything but requests from this client
 */
export function checkClientFrame(frame: Uint8Array, client: ActorAddress): void {
  new FrameReader(frame).deliver({
    deliver(source, _target, message) {
      if (source !== client || !isRequest(message) || requesterOf(source, message) !== client) {
        throw new MalformedError('The message is not a request from this client');
      }
    },
    malformed() {
      throw new MalformedError('Malformed message');
    },
  });
}

function isRequest({ kind }: Message): boolean {
  return kind === MessageKind.RoutedRequest || messageTraits[kind].source === 'client';
}

// Matches the address of a node.

const node = integer(0, ADDRESS_MAX);
const partition = integer();
const partitionsOf =
  (countMin: number): Schema =>
  (value) =>
    Array.isArray(value) && value.length >= countMin && value.every((one) => partition(one));
const skewMs: Schema = (value) => typeof value === 'number' && Math.abs(value) <= SKEW_MS_MAX;

const parameterSchemas = {
  killNode: tuple(node),
  restartNode: tuple(node),
  wipeNode: tuple(node),
  corruptNode: tuple(node),
  pauseNode: tuple(node),
  resumeNode: tuple(node),
  skewClock: tuple(node, skewMs),
  slowDisk: tuple(node, (value) => isNumber(value, 0, DISK_DELAY_MS_MAX)),
  diskDelayMs: tuple(node),
  reportRequestFaults: tuple(text),
  applyNetwork: tuple((value) => typeof value === 'object' && value !== null),
  networkCounters: tuple(),
  networkFaults: tuple(),
  stats: tuple(),
  diskReport: tuple(),
  checkFiles: tuple(node, either(oneOf(null), partition)),
  listRecords: tuple(
    node,
    oneOf('records', 'hints'),
    either(oneOf(null), partitionsOf(1)),
    either(oneOf(null), text),
  ),
  readHint: tuple(node, partition, text),
  readRequests: tuple(text),
  ringReports: tuple(),
  lostStores: tuple(),
  sweepVoided: tuple(partitionsOf(0), (ms) => isNumber(ms, 0, REQUEST_TIMEOUT_MS_MAX)),
  pauseTransfers: tuple(flag),
  controlTransfer: tuple(node, partition, oneOf('pause', 'resume', 'switch', 'cancel')),
} satisfies Partial<Record<keyof HostHandle, Schema>>;

/** The host methods that a client process may call. Their parameters and results are plain data. */
export type ForwardedMethod = keyof typeof parameterSchemas;

/**
 * Validates a client process's call of a host method.
 *
 * @throws {MalformedError} if the method or its parameters are not allowed; also as
 * `resolveCommand`
 */
export function checkForwardedCall(
  method: ForwardedMethod,
  parameters: readonly unknown[],
  host: Pick<ThreadHost, 'nodes'>,
): void {
  const schema = Object.hasOwn(parameterSchemas, method) ? parameterSchemas[method] : null;
  if (schema?.(parameters) !== true)
    throw new MalformedError(`Invalid call of the host method ${method}`);
  if (method !== 'applyNetwork') return;
  const addresses = host.nodes.map(({ address }) => address);
  resolveCommand(parameters[0] as Parameters<typeof resolveCommand>[0], 1 + Math.max(...addresses));
}
