#include "textflag.h"

// FOLD moves the 64 bytes of sum on by the distance whose factors are in Z4, and adds next.
#define FOLD(sum, next) \
	VPCLMULQDQ $0x00, Z4, sum, Z5;  \
	VPCLMULQDQ $0x11, Z4, sum, sum; \
	VPTERNLOGD $0x96, next, Z5, sum

// AHEAD fetches what is read one Block later. The processor's own prefetcher stops at the end of each page, and what a
// disk has just written is in no cache. An address that is not mapped is ignored.
#define AHEAD \
	PREFETCHT0 4096(SI); \
	PREFETCHT0 4160(SI); \
	PREFETCHT0 4224(SI); \
	PREFETCHT0 4288(SI)

// func foldBlock(b *[Block]byte, by *[4]uint64) uint32
TEXT ·foldBlock(SB), NOSPLIT, $64-20
	MOVQ b+0(FP), SI
	MOVQ by+8(FP), DX

	// The CRC begins with all ones.
	MOVL      $-1, AX
	VMOVD     AX, X5
	VPXORD    (SI), Z5, Z0
	VMOVDQU64 64(SI), Z1
	VMOVDQU64 128(SI), Z2
	VMOVDQU64 192(SI), Z3
	AHEAD

	VBROADCASTI32X4 (DX), Z4
	MOVL            $15, CX

loop:
	ADDQ $256, SI
	AHEAD
	FOLD(Z0, (SI))
	FOLD(Z1, 64(SI))
	FOLD(Z2, 128(SI))
	FOLD(Z3, 192(SI))
	DECL CX
	JNZ  loop

	VBROADCASTI32X4 16(DX), Z4
	FOLD(Z0, Z1)
	FOLD(Z0, Z2)
	FOLD(Z0, Z3)
	VMOVDQU64 Z0, (SP)
	VZEROUPPER

	XORL   AX, AX
	CRC32Q (SP), AX
	CRC32Q 8(SP), AX
	CRC32Q 16(SP), AX
	CRC32Q 24(SP), AX
	CRC32Q 32(SP), AX
	CRC32Q 40(SP), AX
	CRC32Q 48(SP), AX
	CRC32Q 56(SP), AX
	NOTL   AX
	MOVL   AX, ret+16(FP)
	RET

// EACH adds 8 bytes of each of three Blocks to its sum.
#define EACH(at) \
	CRC32Q at(SI), AX;        \
	CRC32Q (4096+at)(SI), BX; \
	CRC32Q (8192+at)(SI), DX

// func sumThree(p *[3 * Block]byte) (a, b, c uint32)
TEXT ·sumThree(SB), NOSPLIT, $0-20
	MOVQ p+0(FP), SI
	LEAQ 12288(SI), DI
	MOVL $-1, AX
	MOVL AX, BX
	MOVL AX, DX
	MOVL $64, CX

line:
	// The next three Blocks, as in AHEAD.
	PREFETCHT1 (DI)
	PREFETCHT1 64(DI)
	PREFETCHT1 128(DI)
	EACH(0)
	EACH(8)
	EACH(16)
	EACH(24)
	EACH(32)
	EACH(40)
	EACH(48)
	EACH(56)
	ADDQ $64, SI
	ADDQ $192, DI
	DECL CX
	JNZ  line

	NOTL AX
	NOTL BX
	NOTL DX
	MOVL AX, a+8(FP)
	MOVL BX, b+12(FP)
	MOVL DX, c+16(FP)
	RET
