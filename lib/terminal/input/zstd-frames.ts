/**
 * Finds the frame boundaries of zstd data (RFC 8878) from its frame and block headers.
 *
 * The decompressor of Node.js cannot be given a file directly. It silently drops the rest of a chunk
 * after the end of a frame, and in Node.js 22 it accepts a truncated frame.
 */

/** Returns the type of the frame whose magic number is in the first four bytes, if there is one. */
export function zstdFrameTypeOf(head: Buffer): 'data' | 'skippable' | null {
  const magic = head.readUInt32LE(0);
  if (magic === 0xfd2fb528) return 'data';
  return magic >>> 4 === 0x184d2a5 ? 'skippable' : null;
}

/**
 * Yields the data frames in pieces, none of which spans two frames.
 * @throws {Error} if the data is truncated, or contains anything but frames
 */
export async function* splitZstdFrames(chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  const iterator = chunks[Symbol.asyncIterator]();
  let rest: Buffer = Buffer.alloc(0);
  const has = async (size: number): Promise<boolean> => {
    while (rest.length < size) {
      const { value, done } = await iterator.next();
      if (done === true) return false;
      rest = Buffer.concat([rest, value]);
    }
    return true;
  };
  const take = async (size: number): Promise<Buffer> => {
    if (!(await has(size))) throw new Error('the zstd data is truncated');
    const taken = rest.subarray(0, size);
    rest = rest.subarray(size);
    return taken;
  };
  while (await has(1)) {
    const head = await take(8);
    const type = zstdFrameTypeOf(head);
    if (type === null) throw new Error('a zstd frame is followed by other data');
    if (type === 'skippable') {
      for (let size = head.readUInt32LE(4); size > 0; size -= 2 ** 16) {
        await take(Math.min(size, 2 ** 16));
      }
      continue;
    }
    // The flags determine the sizes of the window descriptor, the dictionary ID and the content size.
    const flags = head[4]!;
    const single = (flags >> 5) & 1;
    const headerBytes = 6 - single + [0, 1, 2, 4][flags & 3]! + [single, 2, 4, 8][flags >> 6]!;
    let header: Buffer = Buffer.concat([head, await take(headerBytes + 3 - head.length)]);
    for (; ; header = await take(3)) {
      const block = header.readUIntLE(header.length - 3, 3);
      const [isLast, isRunLength] = [(block & 1) === 1, (block & 6) === 2];
      const checksumBytes = isLast ? flags & 4 : 0;
      yield Buffer.concat([header, await take((isRunLength ? 1 : block >> 3) + checksumBytes)]);
      if (isLast) break;
    }
  }
}
