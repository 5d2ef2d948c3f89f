/** The owners of sockets are read from rows that Linux has printed on a little-endian machine. */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { findOwners, socketNameOf } from '../../../lib/emulators/socket-table.ts';
import { needing } from '../../helpers/runner/prerequisites.ts';
import { quickFolder } from '../../helpers/store/quick-folder.ts';

const littleEndianTest = needing('a little-endian machine', os.endianness() === 'LE', test);
const IPV6 = '00000000000000000000000001000000';
const MAPPED = '0000000000000000FFFF00000100007F';

const rowOf = (local: string, remote: string, uid: number, inode: number): string =>
  `   7: ${local} ${remote}:1F40 01 00000000:00000000 00:00000000 00000000 ${String(uid).padStart(5)}        0 ${inode} 1 00000000c586d0b9 20 0 0 10 -1\n`;

async function ownerIn(t: ExecutionContext, rows: readonly string[], address: string) {
  const file = path.join(quickFolder(t), 'tcp');
  // The other rows make the table longer than one read.
  fs.writeFileSync(file, rowOf('0100007F:0001', '0100007F', 0, 9).repeat(3000) + rows.join(''));
  const name = socketNameOf([address, 0xabcd], [address, 8000]);
  return (await findOwners([name], [file])).get(name);
}

littleEndianTest('a socket is identified by both of its addresses and ports', async (t) => {
  const rows = [
    rowOf('0200007F:ABCD', '0100007F', 0, 9),
    rowOf(`${IPV6}:ABCD`, IPV6, 1006, 9),
    rowOf(`${MAPPED}:ABCD`, MAPPED, 100_004, 9),
  ];
  t.is(await ownerIn(t, rows, '127.0.0.1'), 100_004);
  t.is(await ownerIn(t, rows, '::1'), 1006);
});

littleEndianTest('a closed socket has no owner', async (t) => {
  t.is(await ownerIn(t, [rowOf('0100007F:ABCD', '0100007F', 0, 0)], '127.0.0.1'), undefined);
});
