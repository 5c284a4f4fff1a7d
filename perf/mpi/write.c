// Collective writes of interleaved blocks to one file, by MPI-IO or by parallel HDF5. perf/mpi.sh builds and runs it.
//
// usage: write mpiio|hdf5 SECONDS MIB PATH CHECK
//
// Each rank names the file by a PATH in its own mount. In each call it writes one block, until SECONDS have passed or the
// file has MIB. Rank 0 then reads all blocks by the path CHECK, in a mount that has written none, and prints MB/s and
// their number. The time is that from the open to the close, with a sync.
#include <fcntl.h>
#include <hdf5.h>
#include <mpi.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

enum {
	BLOCK = 47008, // bytes, as in the hard test of IO500
	WORDS = BLOCK / sizeof(uint64_t),
	CALLS_PER_LOOK = 16, // at the clock
};

static int rank, ranks;
static double deadline;
static long most_calls;

// Open MPI calls this while it polls. The ranks share their cores with the mounts and servers, and must leave them to those.
int sched_yield(void) { return nanosleep(&(struct timespec){.tv_nsec = 1000}, NULL); }

static void must(int ok, const char *what) {
	if (!ok) {
		fprintf(stderr, "rank %d: %s\n", rank, what);
		MPI_Abort(MPI_COMM_WORLD, 1);
	}
}

#define MPI(call) must((call) == MPI_SUCCESS, #call " has failed")
#define HDF(call) must((call) >= 0, #call " has failed")

// fill makes the words of a block. No word occurs twice in the file, and none is zero.
static void fill(uint64_t *words, long block) {
	for (uint64_t i = 0; i < WORDS; i++)
		words[i] = (block * WORDS + i + 1) * 0x9e3779b97f4a7c15u;
}

// goes_on has the same result on all ranks.
static int goes_on(long calls) {
	int more = calls < most_calls;
	if (more && calls > 0 && calls % CALLS_PER_LOOK == 0) {
		more = MPI_Wtime() < deadline;
		MPI(MPI_Bcast(&more, 1, MPI_INT, 0, MPI_COMM_WORLD));
	}
	return more;
}

// check_hosts ends a run in which ranks share a host name. ROMIO would then have one write for the others, whatever the hints.
static void check_hosts(void) {
	char own[MPI_MAX_PROCESSOR_NAME] = {0}, all[ranks][MPI_MAX_PROCESSOR_NAME];
	int length;
	MPI(MPI_Get_processor_name(own, &length));
	MPI(MPI_Allgather(own, sizeof own, MPI_CHAR, all, sizeof own, MPI_CHAR, MPI_COMM_WORLD));
	for (int other = 0; other < rank; other++)
		must(strcmp(own, all[other]) != 0, "another rank has the same host name");
}

// write_mpiio and write_hdf5 return the number of calls.
static long write_mpiio(const char *path) {
	uint64_t words[WORDS];
	MPI_File file;
	long calls = 0;
	MPI(MPI_File_open(MPI_COMM_WORLD, path, MPI_MODE_CREATE | MPI_MODE_WRONLY, MPI_INFO_NULL, &file));
	for (; goes_on(calls); calls++) {
		long block = calls * ranks + rank;
		fill(words, block);
		MPI(MPI_File_write_at_all(file, (MPI_Offset)block * BLOCK, words, BLOCK, MPI_BYTE, MPI_STATUS_IGNORE));
	}
	MPI(MPI_File_sync(file));
	MPI(MPI_File_close(&file));
	return calls;
}

// select_block selects one row of a data set.
static void select_block(hid_t rows, long block) {
	HDF(H5Sselect_hyperslab(rows, H5S_SELECT_SET, (hsize_t[]){block, 0}, NULL, (hsize_t[]){1, WORDS}, NULL));
}

static long write_hdf5(const char *path) {
	uint64_t words[WORDS];
	hid_t access, transfer, file, rows, row, set;
	long calls = 0;
	HDF(access = H5Pcreate(H5P_FILE_ACCESS));
	HDF(H5Pset_fapl_mpio(access, MPI_COMM_WORLD, MPI_INFO_NULL));
	HDF(transfer = H5Pcreate(H5P_DATASET_XFER));
	HDF(H5Pset_dxpl_mpio(transfer, H5FD_MPIO_COLLECTIVE));
	HDF(file = H5Fcreate(path, H5F_ACC_TRUNC, H5P_DEFAULT, access));
	HDF(rows = H5Screate_simple(2, (hsize_t[]){most_calls * ranks, WORDS}, NULL));
	HDF(row = H5Screate_simple(1, (hsize_t[]){WORDS}, NULL));
	HDF(set = H5Dcreate2(file, "blocks", H5T_NATIVE_UINT64, rows, H5P_DEFAULT, H5P_DEFAULT, H5P_DEFAULT));
	for (; goes_on(calls); calls++) {
		long block = calls * ranks + rank;
		fill(words, block);
		select_block(rows, block);
		HDF(H5Dwrite(set, H5T_NATIVE_UINT64, row, rows, transfer, words));
	}
	HDF(H5Dclose(set));
	HDF(H5Fflush(file, H5F_SCOPE_GLOBAL));
	HDF(H5Fclose(file));
	return calls;
}

// data_offset is where the blocks begin in a file of write_hdf5.
static off_t data_offset(const char *path) {
	hid_t file, set;
	HDF(file = H5Fopen(path, H5F_ACC_RDONLY, H5P_DEFAULT));
	HDF(set = H5Dopen2(file, "blocks", H5P_DEFAULT));
	haddr_t offset = H5Dget_offset(set);
	must(offset != HADDR_UNDEF, "the data set has no offset");
	HDF(H5Dclose(set));
	HDF(H5Fclose(file));
	return offset;
}

static void verify(const char *path, off_t offset, long blocks) {
	uint64_t got[WORDS], want[WORDS];
	int fd = open(path, O_RDONLY);
	must(fd >= 0, "the file cannot be opened for the check");
	for (long block = 0; block < blocks; block++) {
		fill(want, block);
		if (pread(fd, got, BLOCK, offset + (off_t)block * BLOCK) != BLOCK || memcmp(got, want, BLOCK) != 0) {
			fprintf(stderr, "WRONG DATA in block %ld of %s\n", block, path);
			MPI_Abort(MPI_COMM_WORLD, 1);
		}
	}
	close(fd);
}

int main(int argc, char **argv) {
	MPI_Init(&argc, &argv);
	MPI_Comm_rank(MPI_COMM_WORLD, &rank);
	MPI_Comm_size(MPI_COMM_WORLD, &ranks);
	const char *usage = "usage: write mpiio|hdf5 SECONDS MIB PATH CHECK";
	must(argc == 6, usage);
	int hdf5 = strcmp(argv[1], "hdf5") == 0;
	most_calls = (atol(argv[3]) << 20) / BLOCK / ranks;
	must((hdf5 || strcmp(argv[1], "mpiio") == 0) && most_calls > 0, usage);
	check_hosts();

	MPI(MPI_Barrier(MPI_COMM_WORLD));
	double began = MPI_Wtime();
	deadline = began + atof(argv[2]);
	long blocks = ranks * (hdf5 ? write_hdf5(argv[4]) : write_mpiio(argv[4]));
	MPI(MPI_Barrier(MPI_COMM_WORLD));
	double took = MPI_Wtime() - began;

	if (rank == 0) {
		verify(argv[5], hdf5 ? data_offset(argv[5]) : 0, blocks);
		printf("%.1f %ld\n", blocks * (BLOCK / 1e6) / took, blocks);
	}
	MPI_Finalize();
	return 0;
}
