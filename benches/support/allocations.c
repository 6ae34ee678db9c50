// Counts the allocations of a process with glibc, in the file $ALLOCATIONS/PID. allocations.py preloads it.

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

void *__libc_malloc(size_t), *__libc_calloc(size_t, size_t), *__libc_realloc(void *, size_t);
void *__libc_memalign(size_t, size_t);

// Other libraries can allocate before the file is open.
static struct { atomic_size_t calls, bytes; } early, *counts = &early;

__attribute__((constructor)) static void open_counts(void) {
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s/%d", getenv("ALLOCATIONS"), getpid());
    int file = open(path, O_RDWR | O_CREAT, 0600);
    void *mapped = mmap(NULL, sizeof early, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    if (mapped == MAP_FAILED || ftruncate(file, sizeof early) != 0) {
        perror(path);
        _exit(1);
    }
    close(file);
    counts = mapped;
}

static void *counted(void *memory, size_t bytes) {
    counts->calls += 1;
    counts->bytes += bytes;
    return memory;
}

void *malloc(size_t bytes) { return counted(__libc_malloc(bytes), bytes); }
void *calloc(size_t count, size_t bytes) { return counted(__libc_calloc(count, bytes), count * bytes); }
void *realloc(void *memory, size_t bytes) { return counted(__libc_realloc(memory, bytes), bytes); }

// Each task of tokio is allocated this way.
int posix_memalign(void **memory, size_t alignment, size_t bytes) {
    *memory = counted(__libc_memalign(alignment, bytes), bytes);
    return *memory ? 0 : ENOMEM;
}
