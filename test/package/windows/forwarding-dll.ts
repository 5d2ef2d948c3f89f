/** Builds a 64-bit Windows DLL that has no code, and forwards one function to another DLL. */

const PE_HEADER = 0x40;
const OPTIONAL_HEADER = PE_HEADER + 24;
const SECTION_HEADER = OPTIONAL_HEADER + 240;

/** The headers and the only section each take one page, so file offsets equal virtual addresses. */
const PAGE = 0x1000;

/** The export directory starts the section. Its three tables and its strings follow. */
const EXPORTS = PAGE;
const ADDRESS_TABLE = EXPORTS + 0x40;
const NAME_TABLE = EXPORTS + 0x50;
const ORDINAL_TABLE = EXPORTS + 0x60;
const DLL_NAME = EXPORTS + 0x100;
const FUNCTION_NAME = EXPORTS + 0x200;
const TARGET_NAME = EXPORTS + 0x300;

/**
 * Builds the DLL. The inline comments give the field names from Microsoft's PE format
 * specification.
 * @param target The function that implements the export, as `library.function`.
 */
export function forwardingDll(dllName: string, functionName: string, target: string): Buffer {
  const image = Buffer.alloc(2 * PAGE);
  image.write('MZ');
  image.writeUInt32LE(PE_HEADER, 0x3c);
  image.write('PE', PE_HEADER);
  image.writeUInt16LE(0x8664, PE_HEADER + 4); // Machine: x64
  image.writeUInt16LE(1, PE_HEADER + 6); // NumberOfSections
  image.writeUInt16LE(SECTION_HEADER - OPTIONAL_HEADER, PE_HEADER + 20); // SizeOfOptionalHeader
  image.writeUInt16LE(0x2022, PE_HEADER + 22); // Characteristics: an executable 64-bit DLL

  image.writeUInt16LE(0x20b, OPTIONAL_HEADER); // Magic: PE32+
  image.writeBigUInt64LE(0x1_9000_0000n, OPTIONAL_HEADER + 24); // ImageBase
  image.writeUInt32LE(PAGE, OPTIONAL_HEADER + 32); // SectionAlignment
  image.writeUInt32LE(PAGE, OPTIONAL_HEADER + 36); // FileAlignment
  image.writeUInt32LE(image.length, OPTIONAL_HEADER + 56); // SizeOfImage
  image.writeUInt32LE(PAGE, OPTIONAL_HEADER + 60); // SizeOfHeaders
  image.writeUInt16LE(3, OPTIONAL_HEADER + 68); // Subsystem: console
  image.writeUInt32LE(16, OPTIONAL_HEADER + 108); // NumberOfRvaAndSizes
  image.writeUInt32LE(EXPORTS, OPTIONAL_HEADER + 112); // Export Table: address
  image.writeUInt32LE(PAGE, OPTIONAL_HEADER + 116); // Export Table: size

  image.write('.edata', SECTION_HEADER);
  // VirtualSize, VirtualAddress, SizeOfRawData and PointerToRawData
  for (const offset of [8, 12, 16, 20]) image.writeUInt32LE(PAGE, SECTION_HEADER + offset);
  image.writeUInt32LE(0x4000_0040, SECTION_HEADER + 36); // Characteristics: read-only data

  image.writeUInt32LE(DLL_NAME, EXPORTS + 12);
  // Ordinal Base, Address Table Entries and Number of Name Pointers
  for (const offset of [16, 20, 24]) image.writeUInt32LE(1, EXPORTS + offset);
  image.writeUInt32LE(ADDRESS_TABLE, EXPORTS + 28);
  image.writeUInt32LE(NAME_TABLE, EXPORTS + 32);
  image.writeUInt32LE(ORDINAL_TABLE, EXPORTS + 36);
  // An address inside the export section marks a forwarder.
  image.writeUInt32LE(TARGET_NAME, ADDRESS_TABLE);
  image.writeUInt32LE(FUNCTION_NAME, NAME_TABLE);
  image.write(dllName, DLL_NAME);
  image.write(functionName, FUNCTION_NAME);
  image.write(target, TARGET_NAME);
  return image;
}
