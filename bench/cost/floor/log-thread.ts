/**
 * The worker thread of the floor. It appends each message as one checksummed row to two log files
 * and then acknowledges it. The third file receives the rows in batches. The files are preallocated
 * and are overwritten in a circle.
 */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { parentPort, workerData } from 'node:worker_threads';
import { crc32 } from 'node:zlib';

interface Log {
  readonly descriptor: number;
  position: number;
}

const LOG_BYTES = 4 * 2 ** 20;
/**
 * A log is preallocated in small writes. One large write would create large pages in the page cache,
 * which make every later write and fsync slower.
 */
const PREALLOCATION_BYTES = 16_384;
/** A row starts with its checksum and its length. */
const HEADER_BYTES = 8;
const THIRD_REPLICA_DELAY_MS = 5;

const row = Buffer.alloc(LOG_BYTES);
const quorumLogs = [createLog('a'), createLog('b')];
const delayedLogs = [createLog('c')];
let delayedText = '';

function createLog(name: string): Log {
  const descriptor = fs.openSync(path.join(os.tmpdir(), `floor-${name}.log`), 'w');
  const zeros = Buffer.alloc(PREALLOCATION_BYTES);
  for (let size = 0; size < LOG_BYTES; size += zeros.length) fs.writeSync(descriptor, zeros);
  fs.fsyncSync(descriptor);
  return { descriptor, position: 0 };
}

function append(logs: readonly Log[], text: string): void {
  const size = HEADER_BYTES + row.write(text, HEADER_BYTES, 'latin1');
  row.writeUInt32LE(size, 4);
  row.writeUInt32LE(crc32(row.subarray(4, size)), 0);
  for (const log of logs) {
    if (log.position + size > LOG_BYTES) log.position = 0;
    log.position += fs.writeSync(log.descriptor, row, 0, size, log.position);
  }
  if (workerData === 'full') for (const { descriptor } of logs) fs.fdatasyncSync(descriptor);
}

function appendDelayed(): void {
  append(delayedLogs, delayedText);
  delayedText = '';
}

parentPort!.on('message', (text: string) => {
  append(quorumLogs, text);
  parentPort!.postMessage(0);
  if (delayedText === '') setTimeout(appendDelayed, THIRD_REPLICA_DELAY_MS);
  delayedText += text;
});
parentPort!.postMessage('ready');
