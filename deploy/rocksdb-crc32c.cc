// RocksDB's checksums, by the processor's CRC-32C instruction where it has one (docs/figures.md#crc). RocksDB itself chooses at compile time,
// and a program that is compiled for SSE 4.2 dies in virtual machines that hide it. `rocksdb-cxx` compiles this file in place of RocksDB's.

#ifdef __x86_64__

#include "util/crc32c.h"

#define Extend ExtendByTables
#include "util/crc32c.cc"
#undef Extend

namespace ROCKSDB_NAMESPACE::crc32c {

__attribute__((target("sse4.2"))) static uint32_t ExtendByInstruction(uint32_t crc, const char* data, size_t size) {
  crc = ~crc;
  for (; size >= 8; data += 8, size -= 8) crc = __builtin_ia32_crc32di(crc, DecodeFixed64(data));
  for (; size > 0; data++, size--) crc = __builtin_ia32_crc32qi(crc, *data);
  return ~crc;
}

uint32_t Extend(uint32_t crc, const char* data, size_t size) {
  return __builtin_cpu_supports("sse4.2") ? ExtendByInstruction(crc, data, size) : ExtendByTables(crc, data, size);
}

}  // namespace ROCKSDB_NAMESPACE::crc32c

#else
#include "util/crc32c.cc"
#endif
