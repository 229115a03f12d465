/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * A crit-bit tree. Each entry is a leaf, and its label is its key followed by its number. A fork
 * has the first bit in which the labels below it differ. So the entries of a key, and those of all
 * keys with a prefix, are one subtree. Each node also knows how many entries are below it, and the
 * latest number among them.
 *
 *                      fork, latest 9
 *                     /              \
 *            fork, latest 7          "b" 9
 *            /            \
 *        "a" 4           "a" 7
 *
 * A label is read as symbols of 16 bits. The bytes of the key have the highest bit set, and those
 * of the number do not, so the end of a key cannot be mistaken for more of it.
 */

#include "daemon/clients/history/history_index.h"

#include "daemon/base/alloc.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

enum {
    HISTORY_SYMBOL_BITS = 16,
    HISTORY_SYMBOL_OF_KEY = 1 << (HISTORY_SYMBOL_BITS - 1),
    HISTORY_LEAF = INT32_MAX, /* as a node's bit: it comes after all bits of a label */
};

struct history_node {
    uint64_t latest;
    uint32_t bit; /* of the labels, counted from their beginning */
    uint32_t n_entries;
    union {
        struct history_node *children[2]; /* of a fork, by the value of that bit */
        struct history_entry entry;       /* of a leaf */
    };
};

/* --- labels ----------------------------------------------------------------------------------- */

struct history_label {
    const char *key;
    size_t key_len;
    uint64_t number;
};

static struct history_label history_label_of(const struct history_entry *entry)
{
    return (struct history_label){entry->bytes + entry->key_at, entry->key_len, entry->number};
}

static unsigned history_label_symbol(const struct history_label *label, size_t at)
{
    if (at < label->key_len) {
        return HISTORY_SYMBOL_OF_KEY | (unsigned char)label->key[at];
    }
    size_t byte = at - label->key_len;
    if (byte >= sizeof(label->number)) {
        return 0;
    }
    return (label->number >> 8 * (sizeof(label->number) - 1 - byte)) & 0xff;
}

static inline unsigned history_label_bit(const struct history_label *label, uint32_t bit)
{
    unsigned symbol = history_label_symbol(label, bit / HISTORY_SYMBOL_BITS);
    return (symbol >> (HISTORY_SYMBOL_BITS - 1 - bit % HISTORY_SYMBOL_BITS)) & 1;
}

/* The first bit in which two labels with different numbers differ. */
static uint32_t history_label_difference(const struct history_label *a,
                                         const struct history_label *b)
{
    assert(a->number != b->number);
    uint32_t at = 0;
    while (history_label_symbol(a, at) == history_label_symbol(b, at)) {
        at++;
    }
    uint32_t bit = at * HISTORY_SYMBOL_BITS;
    while (history_label_bit(a, bit) == history_label_bit(b, bit)) {
        bit++;
    }
    return bit;
}

/* --- the tree --------------------------------------------------------------------------------- */

static uint64_t history_later(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

static void history_fork_update(struct history_node *fork)
{
    fork->latest = history_later(fork->children[0]->latest, fork->children[1]->latest);
    fork->n_entries = fork->children[0]->n_entries + fork->children[1]->n_entries;
}

void history_index_add(struct history_index *index, const struct history_entry *entry)
{
    const struct history_label label = history_label_of(entry);
    struct history_node *leaf = alloc_bytes(sizeof(*leaf));
    *leaf = (struct history_node){
        .latest = entry->number, .bit = HISTORY_LEAF, .n_entries = 1, .entry = *entry};
    if (index->root == NULL) {
        index->root = leaf;
        return;
    }

    const struct history_node *nearest = index->root;
    while (nearest->bit != HISTORY_LEAF) {
        nearest = nearest->children[history_label_bit(&label, nearest->bit)];
    }
    const struct history_label other = history_label_of(&nearest->entry);
    uint32_t bit = history_label_difference(&label, &other);

    struct history_node **link = &index->root;
    while ((*link)->bit < bit) {
        (*link)->latest = history_later((*link)->latest, entry->number);
        (*link)->n_entries++;
        link = &(*link)->children[history_label_bit(&label, (*link)->bit)];
    }
    unsigned side = history_label_bit(&label, bit);
    struct history_node *fork = alloc_bytes(sizeof(*fork));
    *fork = (struct history_node){.bit = bit};
    fork->children[side] = leaf;
    fork->children[1 - side] = *link;
    history_fork_update(fork);
    *link = fork;
}

/* Removes the leaf with this label. Returns what is left of the subtree, or NULL. */
static struct history_node *history_node_remove(struct history_node *node,
                                                const struct history_label *label)
{
    if (node->bit == HISTORY_LEAF) {
        assert(node->entry.number == label->number);
        free(node);
        return NULL;
    }
    unsigned side = history_label_bit(label, node->bit);
    node->children[side] = history_node_remove(node->children[side], label);
    if (node->children[side] == NULL) {
        struct history_node *other = node->children[1 - side];
        free(node);
        return other;
    }
    history_fork_update(node);
    return node;
}

void history_index_remove(struct history_index *index, const struct history_entry *entry)
{
    const struct history_label label = history_label_of(entry);
    index->root = history_node_remove(index->root, &label);
}

/* --- choosing entries to remove --------------------------------------------------------------- */

struct history_run history_index_find_run(const struct history_index *index,
                                          const struct history_entry *entry)
{
    const struct history_label label = history_label_of(entry);
    const struct history_node *node = index->root;
    /* The first bit after the key says that no further byte of a key follows. */
    while (node->bit <= label.key_len * HISTORY_SYMBOL_BITS) {
        node = node->children[history_label_bit(&label, node->bit)];
    }
    size_t n_entries = node->n_entries;
    while (node->bit != HISTORY_LEAF) {
        node = node->children[0];
    }
    return (struct history_run){.n_entries = n_entries, .oldest = node->entry};
}

/* The child with more entries. Of two equal ones, the one that has been unchanged for longer. */
static const struct history_node *history_fork_crowded(const struct history_node *fork)
{
    const struct history_node *left = fork->children[0];
    const struct history_node *right = fork->children[1];
    if (left->n_entries != right->n_entries) {
        return left->n_entries > right->n_entries ? left : right;
    }
    return left->latest < right->latest ? left : right;
}

struct history_entry history_index_find_crowded(const struct history_index *index)
{
    const struct history_node *node = index->root;
    while (node->bit != HISTORY_LEAF) {
        node = history_fork_crowded(node);
    }
    return node->entry;
}

/* --- searching -------------------------------------------------------------------------------- */

static void history_search_push(struct history_search *search, const struct history_node *node)
{
    if (search->len == search->cap) {
        search->cap = search->cap > 0 ? 2 * search->cap : 64;
        search->heap = alloc_resize(search->heap, search->cap * sizeof(struct history_node *));
    }
    size_t at = search->len++;
    while (at > 0 && search->heap[(at - 1) / 2]->latest < node->latest) {
        search->heap[at] = search->heap[(at - 1) / 2];
        at = (at - 1) / 2;
    }
    search->heap[at] = node;
}

static const struct history_node *history_search_pop(struct history_search *search)
{
    const struct history_node **heap = search->heap;
    const struct history_node *top = heap[0];
    const struct history_node *moved = heap[--search->len];
    size_t at = 0;
    for (size_t child = 1; child < search->len; child = 2 * at + 1) {
        if (child + 1 < search->len && heap[child + 1]->latest > heap[child]->latest) {
            child++;
        }
        if (heap[child]->latest <= moved->latest) {
            break;
        }
        heap[at] = heap[child];
        at = child;
    }
    heap[at] = moved;
    return top;
}

void history_search_add(struct history_search *search, const struct history_index *index,
                        const char *key, size_t key_len, bool is_prefix)
{
    const struct history_label label = {.key = key, .key_len = key_len};
    /* For a whole key, one more bit counts: it says that no byte of a key follows. */
    size_t n_bits = key_len * HISTORY_SYMBOL_BITS + (is_prefix ? 0 : 1);
    const struct history_node *subtree = index->root;
    if (subtree == NULL) {
        return;
    }
    for (; subtree->bit < n_bits; search->n_steps++) {
        subtree = subtree->children[history_label_bit(&label, subtree->bit)];
    }

    /* All labels in the subtree agree in those bits, so any leaf shows whether they match. */
    const struct history_node *leaf = subtree;
    for (; leaf->bit != HISTORY_LEAF; search->n_steps++) {
        leaf = leaf->children[0];
    }
    const struct history_label found = history_label_of(&leaf->entry);
    bool has_length = is_prefix ? found.key_len >= key_len : found.key_len == key_len;
    if (has_length && memcmp(found.key, key, key_len) == 0) {
        history_search_push(search, subtree);
    }
}

const struct history_entry *history_search_next(struct history_search *search)
{
    while (search->len > 0) {
        const struct history_node *node = history_search_pop(search);
        for (; node->bit != HISTORY_LEAF; search->n_steps++) {
            unsigned side = node->children[1]->latest == node->latest;
            history_search_push(search, node->children[1 - side]);
            node = node->children[side];
        }
        search->n_steps++;
        if (search->before != 0 && node->latest >= search->before) {
            continue;
        }
        if (&node->entry != search->last) { /* overlapping prefixes find an entry again at once */
            search->last = &node->entry;
            return search->last;
        }
    }
    return NULL;
}

void history_search_end(struct history_search *search)
{
    free(search->heap);
    *search = (struct history_search){0};
}
