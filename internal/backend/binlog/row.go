package binlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/bits"

	gomysql "github.com/go-mysql-org/go-mysql/mysql"
	"github.com/go-mysql-org/go-mysql/replication"
)

var errRowCut = errors.New("a row is shorter than its columns")

// field is a column's value in a row of the log, without its length.
type field struct {
	bytes   []byte
	present bool // a minimal row image leaves columns out
	null    bool
}

// rowReader splits the rows of an event into fields. The library would convert each value of each column, which takes
// ten times as long as finding those of a key.
type rowReader struct {
	table *replication.TableMapEvent
	data  []byte
}

// image reads one image of a row. present has a bit for each column that it has.
func (r *rowReader) image(present []byte, into []field) error {
	count := 0
	for i, b := range present {
		if rest := len(into) - 8*i; rest < 8 {
			b &= 1<<rest - 1
		}
		count += bits.OnesCount8(b)
	}
	nulls, err := r.take((count + 7) / 8)
	if err != nil {
		return err
	}

	n := 0
	for i := range into {
		f := field{present: bit(present, i)}
		if f.present {
			if f.null = bit(nulls, n); !f.null {
				if f.bytes, err = r.value(r.table.ColumnType[i], r.table.ColumnMeta[i]); err != nil {
					return err
				}
			}
			n++
		}
		into[i] = f
	}
	return nil
}

// skipOptions passes what precedes the second image if binlog_row_value_options is PARTIAL_JSON.
func (r *rowReader) skipOptions() error {
	options, err := r.take(1)
	if err == nil && options[0]&1 != 0 {
		_, err = r.take((int(r.table.JsonColumnCount()) + 7) / 8)
	}
	return err
}

func bit(bitmap []byte, i int) bool { return bitmap[i/8]&(1<<(i%8)) != 0 }

func (r *rowReader) take(n int) ([]byte, error) {
	if n > len(r.data) {
		return nil, errRowCut
	}
	taken := r.data[:n]
	r.data = r.data[n:]
	return taken, nil
}

// counted reads a value that follows its length.
func (r *rowReader) counted(lengthBytes int) ([]byte, error) {
	length, err := r.take(lengthBytes)
	if err != nil {
		return nil, err
	}
	return r.take(int(gomysql.FixedLengthInt(length)))
}

func (r *rowReader) value(kind byte, meta uint16) ([]byte, error) {
	high, low := int(meta>>8), int(meta&0xff)
	switch kind {
	case gomysql.MYSQL_TYPE_TINY, gomysql.MYSQL_TYPE_YEAR:
		return r.take(1)
	case gomysql.MYSQL_TYPE_SHORT:
		return r.take(2)
	case gomysql.MYSQL_TYPE_INT24, gomysql.MYSQL_TYPE_DATE, gomysql.MYSQL_TYPE_TIME:
		return r.take(3)
	case gomysql.MYSQL_TYPE_LONG, gomysql.MYSQL_TYPE_FLOAT, gomysql.MYSQL_TYPE_TIMESTAMP:
		return r.take(4)
	case gomysql.MYSQL_TYPE_LONGLONG, gomysql.MYSQL_TYPE_DOUBLE, gomysql.MYSQL_TYPE_DATETIME:
		return r.take(8)
	case gomysql.MYSQL_TYPE_TIME2:
		return r.take(3 + (low+1)/2)
	case gomysql.MYSQL_TYPE_TIMESTAMP2:
		return r.take(4 + (low+1)/2)
	case gomysql.MYSQL_TYPE_DATETIME2:
		return r.take(5 + (low+1)/2)
	case gomysql.MYSQL_TYPE_NEWDECIMAL:
		return r.take(decimalBytes(high-low) + decimalBytes(low))
	case gomysql.MYSQL_TYPE_BIT:
		return r.take(high + (low+7)/8)
	case gomysql.MYSQL_TYPE_BLOB, gomysql.MYSQL_TYPE_JSON, gomysql.MYSQL_TYPE_GEOMETRY, gomysql.MYSQL_TYPE_VECTOR:
		return r.counted(low)
	case gomysql.MYSQL_TYPE_VARCHAR, gomysql.MYSQL_TYPE_VAR_STRING:
		return r.counted(1 + min(high, 1))
	case gomysql.MYSQL_TYPE_STRING: // high is the real type, and two of its bits are clear if the column has more than 255 bytes
		if byte(high) == gomysql.MYSQL_TYPE_ENUM || byte(high) == gomysql.MYSQL_TYPE_SET {
			return r.take(low)
		}
		if high&0x30 != 0x30 {
			return r.counted(2)
		}
		return r.counted(1)
	}
	return nil, fmt.Errorf("a column has the unknown type %d", kind)
}

// A DECIMAL is stored in groups of nine digits in four bytes, which begin at the point.
const groupDigits = 9

func decimalBytes(digits int) int { return digits/groupDigits*4 + (digits%groupDigits+1)/2 }

func bigEndian(b []byte) uint64 {
	var padded [8]byte
	copy(padded[8-len(b):], b)
	return binary.BigEndian.Uint64(padded[:])
}
